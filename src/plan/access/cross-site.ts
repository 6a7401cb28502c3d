// Recognizes the requests that a foreign page makes a browser send. Pure.
// A browser adds cookies and client certificates to them, so such a request must not count as the person's.

export interface BrowserHeaders {
  origin?: string | undefined;
  'sec-fetch-site'?: string | undefined;
}

/** `own`: the origin that the request was sent to. Another port or subdomain is foreign: a deployer's app may run there. */
export function isCrossSite(headers: BrowserHeaders, own: string): boolean {
  const { origin = own, 'sec-fetch-site': site = 'none' } = headers;
  return origin !== own || !['same-origin', 'none'].includes(site);
}

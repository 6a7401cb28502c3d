// Recognizes the requests that a foreign page makes a browser send. Pure.
// A browser adds cookies and client certificates to them, so such a request must not count as the user's.

export interface BrowserHeaders {
  origin?: string | undefined;
  'sec-fetch-site'?: string | undefined;
}

/**
 * Checks whether a request comes from another origin than `own`. Another port or subdomain counts: a deployer's app may
 * run there.
 */
export function isCrossSite(headers: BrowserHeaders, own: string): boolean {
  const { origin = own, 'sec-fetch-site': site = 'none' } = headers;
  return origin !== own || !['same-origin', 'none'].includes(site);
}

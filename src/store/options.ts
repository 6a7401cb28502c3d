// Options of a connection to the store, from the settings in configuration files. Does not load etcd's client.
import type { Log } from '#platform/ports.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { ClusterSection } from '#platform/config.ts';
import type { TlsPin } from './tls-pin.ts';

/** In PEM; `cert` with its chain. */
export interface StoreIdentity {
  ca?: string;
  cert?: string;
  key?: string;
}

/** How to reach the store and authenticate to it. */
export interface StoreOptions {
  /** `http://host:port` or `https://host:port`, all of one cluster and one scheme. */
  endpoints: readonly string[];
  /** The current endpoints, if they can change: called for new connections. */
  currentEndpoints?: () => readonly string[];
  /** Prevents a return from https to http. */
  tls?: TlsPin;
  /** PEM files, read again for new connections. Without a CA file, the system's CAs are trusted. */
  caFile?: string;
  certFile?: string;
  keyFile?: string;
  /**
   * The program's own certificate and trusted roots, used over https if no files are configured. Called for new
   * connections.
   */
  identity?: () => StoreIdentity;
  username?: string;
  passwordFile?: string;
  password?: string;
  /**
   * No retry starts after this, whatever a call allows, so that a caller with a short deadline gets the cause instead
   * of a timeout.
   */
  retryTimeoutMs?: number;
  /**
   * onSilence is called once if calls or watches were tried for `silentMs` and none succeeded, with the last error;
   * onAnswer when one succeeds again.
   */
  contact?: {
    silentMs: number;
    onSilence: (failure: PhotonError | undefined) => void;
    onAnswer: () => void;
    onClose?: () => void;
  };
}

/** Files and user, with the names of the configuration. */
export type StoreSettings = Omit<ClusterSection, 'cluster_id' | 'environment' | 'endpoints'>;

/** Turns http endpoints into https if `tls` is pinned. Does not read the files of the settings. */
export function storeOptions(endpoints: readonly string[], settings: StoreSettings, tls: TlsPin): StoreOptions {
  const { ca_file: caFile, cert_file: certFile, key_file: keyFile, username, password_file: passwordFile } = settings;
  return {
    endpoints: tls.secured(endpoints),
    tls,
    ...(caFile !== undefined && { caFile }),
    ...(certFile !== undefined && { certFile }),
    ...(keyFile !== undefined && { keyFile }),
    ...(username !== undefined && { username }),
    ...(passwordFile !== undefined && { passwordFile }),
  };
}

/**
 * Wraps an asynchronous `read` as the synchronous `identity` option: each call starts a new read and returns the latest
 * result.
 */
export async function followIdentity(read: () => Promise<StoreIdentity>): Promise<() => StoreIdentity> {
  let latest: StoreIdentity = {};
  let reading: Promise<void> | undefined;
  const refresh = (): Promise<void> =>
    (reading ??= read()
      .then((found) => void (latest = found))
      // Keep the last result; without any, the store's refusal explains what is missing.
      .catch(() => undefined)
      .finally(() => {
        reading = undefined;
      }));
  await refresh();
  return () => {
    void refresh();
    return latest;
  };
}

/**
 * Returns options that log early which store does not respond, and why, for programs that wait for an unreachable one.
 */
export function logContact(log: Log, endpoints: () => readonly string[]): Required<Pick<StoreOptions, 'contact'>> {
  const silentMs = 2000;
  const onSilence = (failure: PhotonError | undefined): void => {
    const why = failure?.explain() ?? 'no response yet; check the endpoint, and that no firewall drops the packets';
    const what = failure?.code === 'store_denied' ? 'has refused all calls' : 'has not responded';
    log.warn(
      { endpoints: endpoints(), code: failure?.code },
      `the store ${what} for ${silentMs / 1000} s, retrying: ${why}`,
    );
  };
  return {
    contact: { silentMs, onSilence, onAnswer: () => log.info({ endpoints: endpoints() }, 'the store responds again') },
  };
}

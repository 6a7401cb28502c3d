// Logs in at the cluster's OIDC provider, with a browser on any machine. Only the controller talks to the provider.
import { type DeviceLogin, type DeviceSession, type LoginMethods, loginPaths } from '#api/user-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { LoginHost } from './logins.ts';
import { visible } from '#platform/terminal.ts';
import type { Connection } from './connection.ts';

/**
 * Logs in by OAuth's device flow: prints a URL and a code, and polls until the user has confirmed it. Returns the
 * session token; undefined if the cluster has no OIDC provider. Throws `timeout` when the code expires.
 */
export async function logInByDevice(
  connection: Connection,
  { signal, terminal }: LoginHost,
): Promise<string | undefined> {
  // These requests are not safe to repeat, so none may meet the closing of an idle connection.
  const ask = <T>(path: string, body?: object) =>
    connection.withServer(signal, (server) =>
      connection.json<T>(server, { path, body, headers: { connection: 'close' }, signal }),
    );
  if (!(await ask<LoginMethods>(loginPaths.methods)).oidc) return undefined;
  const {
    device_code,
    expires_in_s: lifetimeS,
    interval_s,
    url,
    user_code: code,
  } = await ask<DeviceLogin>(loginPaths.device, {});
  terminal.err(`Open ${visible(url)}\nand confirm the code ${visible(code)}. Waiting for your login.\n`);
  const untilMs = systemClock.monotonic() + lifetimeS * 1000;
  for (let waitS = Math.max(1, interval_s); systemClock.monotonic() < untilMs;) {
    await systemClock.sleep(waitS * 1000, signal);
    const answer = await ask<DeviceSession>(loginPaths.deviceSession, { device_code }).catch((thrown: unknown) => {
      // The controller or the provider may return while the user is still typing.
      if (thrown instanceof PhotonError && thrown.class === 'retryable') return { waiting: 'authorization_pending' };
      throw thrown;
    });
    if ('token' in answer) return answer.token;
    // As RFC 8628 demands.
    if (answer.waiting === 'slow_down') waitS += 5;
  }
  throw new PhotonError('timeout', `timed out waiting for the code ${visible(code)} to be confirmed`, {
    next: 'Run the command again',
  });
}

// Parses pairs of ports as operators write them.
import { PhotonError } from '#model/core/errors.ts';
import { highestPort } from '#api/tunnel-protocol.ts';

export interface PortPair {
  /** 0: any free port. */
  local: number;
  /** Absent: that of the service. */
  remote?: number;
}

/** Parses `LOCAL`, `LOCAL:REMOTE` and `:REMOTE`. */
export function parsePorts(text: string): PortPair {
  const [whole = '', ...digits] = /^(\d{1,5})?(?::(\d{1,5}))?$/.exec(text) ?? [];
  const [local, remote] = digits.map((digit) => (digit ? Number(digit) : undefined));
  const isLocalValid = (local ?? 0) <= highestPort;
  const isRemoteValid = remote === undefined || (remote > 0 && remote <= highestPort);
  if (whole !== '' && isLocalValid && isRemoteValid)
    return { local: local ?? 0, ...(remote !== undefined && { remote }) };
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is not a pair of ports`, {
    expected: 'LOCAL, LOCAL:REMOTE or :REMOTE, such as 5432 or 8080:80',
  });
}

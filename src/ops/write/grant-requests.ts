// The host access that a change asks for, and the operator's answer.
import { PhotonError } from '#model/core/errors.ts';
import type { AccessRequest } from '#plan/grants/request.ts';

/** The answer of an operator; part of the input of each operation that writes a service or registers an instance. */
export interface Consent {
  /** The `id` of each request that the operator has confirmed. */
  confirmed?: readonly string[];
  /** New grants hold for every later image and command. */
  laterRevisions?: boolean;
}

/** Nothing was written. If `mayGrant`, the same call succeeds with the ids of `requests` as `confirmed`. */
export class GrantNeeded extends PhotonError {
  readonly requests: readonly AccessRequest[];
  readonly mayGrant: boolean;

  /** `command` grants the access, if this operation can't. */
  constructor(requests: readonly AccessRequest[], mayGrant: boolean, command?: string) {
    const names = requests.map(({ service }) => service).join(', ');
    const isSameAccess = requests.every(({ access, granted }) => access.length === granted.length);
    const lack = isSameAccess
      ? 'is not granted for this image, these settings, these secrets or this placement'
      : 'is not granted';
    const problem = mayGrant ? lack : `${lack}, and only an operator can grant it`;
    const how = command === undefined ? 'run this command with --allow-host-access' : `run: ${command}`;
    super('invalid_argument', `the host access of ${names} ${problem}; nothing was written`, {
      next: mayGrant ? `To grant it, ${how}` : `Ask an operator to check it, and to ${how}`,
    });
    this.requests = requests;
    this.mayGrant = mayGrant;
  }
}

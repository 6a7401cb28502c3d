// Shows who the caller is, and which operations the caller's roles allow.
import { PhotonError } from '#model/core/errors.ts';
import { ownField } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import type { UserRole, Principal } from '#plan/access/principal.ts';
import { type OperationRule, operationRules } from '#model/access/operation-rules.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkExists } from '#ops/store/read.ts';
import { testWrite } from '#ops/store/write-access.ts';

/**
 * Returns the caller's name in the audit log, and roles. With direct access, the role is what the store allows.
 * @role viewer for stacks
 */
export async function whoAmI(context: OpContext): Promise<Principal> {
  return context.principal ?? { name: context.operator, roles: [{ role: await roleInStore(context) }] };
}

/** Finds out by test writes whether the store treats the caller as an admin or an operator. Throws for less. */
async function roleInStore(context: OpContext): Promise<UserRole> {
  const { clusterId, store } = context;
  await checkExists(context);
  await testWrite(store, [keyOf(clusterId, 'grant', 'any')]);
  try {
    // No cluster has this id, so only an admin may write it.
    await testWrite(store, [keyOf('-', 'grant', 'any')]);
    return 'admin';
  } catch (thrown) {
    if (thrown instanceof PhotonError && thrown.code === 'store_denied') return 'operator';
    throw thrown;
  }
}

export interface CanIInput {
  /** Such as `deployStack` or `deploy-stack`. */
  operation: string;
  /** Without it: for the cluster, or for any stack of the caller. */
  stack?: string | undefined;
}

/**
 * Returns whether the caller's roles allow an operation. What it writes can still be refused. Throws `invalid_argument`
 * for an unknown one.
 * @role viewer for stacks
 */
export async function canI(
  context: OpContext,
  { operation, stack }: CanIInput,
): Promise<{ allowed: boolean; reason?: string }> {
  const rule = ownField(operationRules, operationName(operation)) as OperationRule | undefined;
  if (!rule) {
    const known = Object.keys(operationRules).map((key) =>
      key.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
    );
    const near = nearest(operation, known);
    throw new PhotonError(
      'invalid_argument',
      `${JSON.stringify(operation)} is not an operation${near ? `; did you mean ${near}?` : ''}`,
      {
        ...(near === undefined && { expected: `one of ${known.sort().join(', ')}` }),
      },
    );
  }
  const reason = whyForbidden(await whoAmI(context), { type: 'operation', rule, stack });
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}

/** Returns `deployStack` for `deploy-stack`. */
export function operationName(text: string): string {
  return text.replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

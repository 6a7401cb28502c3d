// Decides which failed operations of a user the audit log records as refused. Pure.
// Guarantees: of an input, only the name of a stack, a service or a volume is recorded.
import type { OperationRule } from '#model/access/operation-rules.ts';
import type { ErrorCode } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { type AccessFacts, stackScopeOf } from '#plan/access/authorize.ts';
import { type Principal, roleIn } from '#plan/access/principal.ts';

export interface FailedOperation {
  rule: OperationRule;
  /** Absent if the role was refused before the input was read. */
  input?: unknown;
  code: ErrorCode;
}

/** The fields by which inputs name their subject, with its kind. */
const subjectFields = {
  service: 'service',
  job: 'service',
  subject: 'service',
  subjects: 'service',
  volume: 'volume',
  stack: 'stack',
};

/**
 * Returns the subject under which the audit log records a refused operation: what its input names, else `cluster`.
 * `not_found` counts as a refusal if the subject is hidden from the user. Returns undefined for any other failure, and
 * for a denied read of a viewer's operation that names no subject.
 */
export function refusedSubject(
  principal: Principal,
  { code, input, rule }: FailedOperation,
  facts: AccessFacts,
): string | undefined {
  const namedSubjects = Object.entries(subjectFields).flatMap(([field, kind]) =>
    [isObject(input) ? input[field] : undefined].flat().flatMap((text) => {
      const name = typeof text === 'string' ? /^(?:service\/)?([\w.-]{1,128})$/.exec(text)?.[1] : undefined;
      return name === undefined ? [] : [{ kind, name }];
    }),
  );
  const scope = stackScopeOf(principal, 'viewer', facts);
  const isVisible = ({ kind, name }: { kind: string; name: string }): boolean =>
    roleIn(principal) !== undefined ||
    (kind === 'volume' ? scope.hasVolume(name) : scope.hasStack(name) || scope.hasService(name));
  const hiddenSubject = namedSubjects.find((subject) => !isVisible(subject));
  const isDenied = code === 'api_denied' || code === 'store_denied';
  // To the user, the records of other stacks do not exist.
  const subject = isDenied ? (hiddenSubject ?? namedSubjects[0]) : code === 'not_found' ? hiddenSubject : undefined;
  if (subject) return `${subject.kind}/${subject.name}`;
  return isDenied && (rule.changes || rule.role !== 'viewer') ? 'cluster' : undefined;
}

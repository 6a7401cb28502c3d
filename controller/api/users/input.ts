// Checks the input of an operation against its schema in schemas/api/operations.json.
// Guarantees: an error has the JSON path of the fault, and never a value of the input, which may be a secret.
import type { ValidateFunction } from 'ajv';
import { PhotonError } from '#model/core/errors.ts';
import { schemaProblemOf, unknownFieldProblem, unknownFieldOf } from '#model/validation/schema-problems.ts';
import type { OperationName } from '#ops/types.ts';
import { byOperation } from './input-validator.ts';

/** If this lacks an operation, run `make generate`. */
const validators: Readonly<Record<OperationName, ValidateFunction>> = byOperation;

/** Checks how deep a value is nested: a schema can't limit that for a record, and operations walk it recursively. */
function isDeeperThan(levels: number, value: unknown): boolean {
  return (
    typeof value === 'object' &&
    value !== null &&
    (levels === 0 || Object.values(value).some((value) => isDeeperThan(levels - 1, value)))
  );
}

/** Checks the input of an operation. Throws `invalid_argument` for the first fault. */
export function checkInput(name: OperationName, input: unknown): void {
  if (isDeeperThan(64, input)) throw new PhotonError('invalid_argument', 'is nested too deeply', { where: '$' });
  const validate = validators[name];
  if (validate(input)) return;
  const [error] = validate.errors ?? [];
  // The errors refer to the input.
  validate.errors = null;
  const isUnknown = error?.keyword === 'additionalProperties';
  const problem =
    error &&
    (isUnknown
      ? unknownFieldProblem(unknownFieldOf(error, input, {}), 'the input')
      : schemaProblemOf(error, input, { hidesValue: true }));
  throw new PhotonError('invalid_argument', problem?.message ?? 'is invalid', {
    where: problem?.path.slice(0, 500) ?? '$',
    next: `See the input of ${name}: /v1/docs`,
  });
}

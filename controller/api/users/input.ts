// Checks the input of an operation against its schema in schemas/api/operations.json.
// Guarantees: an error has the JSON path of the fault, and never a value of the input, which may be a secret.
import type { ValidateFunction } from 'ajv';
import { isDeeperThan } from '#model/core/json.ts';
import { PhotonError } from '#model/core/errors.ts';
import { schemaProblemOf, unknownFieldProblem, unknownFieldOf } from '#model/validation/schema-problems.ts';
import type { OperationName } from '#ops/types.ts';
import { byOperation } from './input-validator.ts';

/** If this lacks an operation, run `make generate`. */
const validators: Readonly<Record<OperationName, ValidateFunction>> = byOperation;

/** Checks the input of an operation. Throws `invalid_argument` for the first fault. */
export function checkInput(name: OperationName, input: unknown): void {
  // A schema can't limit the depth of a record, and operations walk it recursively.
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

// Checks the input of an operation against its schema in schemas/api/operations.json.
// Guarantees: an error has the JSON path of the fault, and never a value of the input, which may be a secret.
import type { ValidateFunction } from 'ajv';
import { PhotonError } from '#model/errors.ts';
import { problemOf, refusalOf, unknownOf } from '#model/validation/problem.ts';
import type { OperationName } from '#ops/types.ts';
import { byOperation } from './input-validator.ts';

/** If this lacks an operation, run `make generate`. */
const validators: Readonly<Record<OperationName, ValidateFunction>> = byOperation;

/** Throws `invalid_argument` for the first fault. */
export function checkInput(name: OperationName, input: unknown): void {
  const validate = validators[name];
  if (validate(input)) return;
  const [error] = validate.errors ?? [];
  // The errors refer to the input.
  validate.errors = null;
  const isUnknown = error?.keyword === 'additionalProperties';
  const problem = error && (isUnknown ? refusalOf(unknownOf(error, input, {}), 'the input') : problemOf(error, input));
  throw new PhotonError('invalid_argument', problem?.message.replace(/; found .*/s, '') ?? 'is invalid', {
    where: problem?.path.slice(0, 500) ?? '$',
    next: `See the input of ${name}: /v1/docs`,
  });
}

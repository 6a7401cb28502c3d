// What each operation needs in the API. `make generate` collects it from the tags `@role` in src/ops.
// Guarantees: the controller does not compile if an operation has no rule.
import type { Credential } from '#model/core/generated.ts';
import rules from '#schemas/api/rules.json' with { type: 'json' };

export interface OperationRule {
  /** The role with the fewest rights that may call it. What it reads and writes is checked too. */
  role: Credential['roles'][number]['role'];
  /** `for stacks`: the role for a stack is enough. */
  forStacks?: true;
  changes?: true;
  /** `secret`: its input or its result has a secret. */
  isSecret?: true;
  hasProgress?: true;
}

export const operationRules = rules as Record<keyof typeof rules, OperationRule>;

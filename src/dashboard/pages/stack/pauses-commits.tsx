import { Notice } from '#dashboard/ui/layout.tsx';
import type { OfStack } from './stack.ts';

/** Warns that a user's own deployment pauses a stack that follows a repository. */
export function PausesCommits({ record }: Pick<OfStack, 'record'>) {
  return (
    record?.source?.git && (
      <Notice tone="warn" title="After this, new commits are not deployed until you resume the stack" />
    )
  );
}

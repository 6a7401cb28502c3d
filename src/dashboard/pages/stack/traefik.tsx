// The offer to turn the labels for Traefik of a stack into routes.
import { commandLine } from '#model/core/advice.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';
import type { OfStack } from './stack.ts';

/** Shows the offer while the stack has labels that nothing reads, and no user has decided about them. */
export function TraefikOffer({ record, stack }: Pick<OfStack, 'record' | 'stack'>) {
  if (record?.traefik_routes !== 'offered') return null;
  return (
    <Notice tone="warn" title="No Traefik reads the labels of this app, so their domains do not work">
      <div className="row">
        <Action
          label="Publish the domains"
          title={`Turn the labels of ${stack} into routes`}
          operation="setTraefikRoutes"
          input={{ stack, basedOn: record.deployment }}
          stack={stack}
          command={commandLine('setTraefikRoutes', { stack })}
          look="primary"
        />
        <Action
          label="Ignore the labels"
          title={`Ignore the labels of ${stack}`}
          operation="setTraefikRoutes"
          input={{ stack, off: true }}
          stack={stack}
          command={commandLine('setTraefikRoutes', { stack, off: true })}
        />
      </div>
    </Notice>
  );
}

// What a user can do to a whole stack.
import { useState } from 'react';
import { useLocation } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { isOfDatabase, ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';
import { type OfStack, useServiceRecords } from './stack.ts';

function Affected({ services }: { services: readonly { name: string }[] }) {
  return (
    <p className="muted">
      Services: <ServiceLinks names={services.map(({ name }) => name)} />
    </p>
  );
}

export function StackActions({ stack, services }: Omit<OfStack, 'record'>) {
  const [, navigate] = useLocation();
  const records = useServiceRecords(stack).data ?? [];
  const permanent = records.filter(({ kind, run, schedule }) => run && (kind !== 'job' || schedule));
  const stopped = permanent.filter((service) => service.stopped);
  const running = permanent.filter((service) => !service.stopped);
  return (
    <>
      {stopped.length > 0 && (
        <Action
          label="Start"
          look="primary"
          title={`Start ${stack}`}
          operation="startStack"
          input={{ stack }}
          stack={stack}
          command={commandLine('startStack', { stack })}
        >
          <p>The stopped services start with their settings and their data.</p>
          <Affected services={stopped} />
        </Action>
      )}
      {running.some((service) => service.kind !== 'job' && !isOfDatabase(service)) && <Redeploy stack={stack} />}
      {running.length > 0 && (
        <Action
          label="Stop"
          title={`Stop ${stack}`}
          operation="stopStack"
          input={{ stack }}
          stack={stack}
          command={commandLine('stopStack', { stack })}
        >
          <p>
            The app is offline until you start it, or deploy its files or a commit. Its settings and volumes stay. Files
            outside of volumes are lost.
          </p>
          <Affected services={running} />
        </Action>
      )}
      <Action
        label="Delete"
        look="danger"
        title={`Delete ${stack}`}
        operation="deleteStack"
        input={{ stack, confirm: true }}
        stack={stack}
        changes={services.map((service) => ({ subject: `service/${service.service}`, action: 'delete' }))}
        command={commandLine('deleteStack', { stack, confirm: true })}
        onDone={() => navigate('/')}
      >
        <p className="muted">
          Its instances stop. The data in its volumes stays. With data, its history, variables, domains and databases
          stay for a later deployment. Otherwise they are deleted.
        </p>
      </Action>
    </>
  );
}

/** Shows the button that deploys a stack again, with the same images or with newer ones, and then leads to its log. */
function Redeploy({ stack }: { stack: string }) {
  const [, navigate] = useLocation();
  const [pulls, setPulls] = useState(false);
  const operation = pulls ? 'pullStack' : 'redeployStack';
  const hasDeployed = (written: readonly { kind: string; action: string }[]): boolean =>
    written.some(({ action, kind }) => kind === 'deployment' && action === 'created');
  return (
    <Action
      label="Redeploy"
      title={`Redeploy ${stack}`}
      operation={operation}
      input={{ stack }}
      stack={stack}
      command={commandLine(operation, { stack })}
      onOpen={() => setPulls(false)}
      showResult={(written) => !hasDeployed(written) && <Notice tone="idle" title="No tag names a newer image" />}
      onDone={(written) => hasDeployed(written) && navigate(`/stacks/${stack}/deployments`)}
    >
      <p>
        {pulls
          ? 'Each service whose tag names a newer image gets that image, also a database. The others keep running.'
          : 'Each running service gets new containers, with the same image and settings.'}{' '}
        Volumes stay; files outside of them are lost. A service with a volume or a published port has a short downtime.
      </p>
      <CheckField label="Pull newer images" checked={pulls} onChange={setPulls} />
    </Action>
  );
}

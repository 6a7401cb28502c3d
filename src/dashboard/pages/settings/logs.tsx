// The receiver of all logs, and the nodes whose lines do not reach it.
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Facts, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Paragraph, Time } from '#dashboard/ui/text.tsx';

const maxProblems = 20;

export function LogForwarding() {
  const status = useOperation('logForwardingStatus', {}, { watch: ['cluster', 'node', 'liveness'] });
  const host = status.data?.receiver?.host;
  const actions = status.data && (
    <>
      {host !== undefined && <Disable host={host} />}
      <Enable host={host} />
    </>
  );
  return (
    <Section title="Log forwarding" actions={actions}>
      <Loaded query={status}>
        {({ problems, receiver }) =>
          receiver ? (
            <div className="column">
              <Facts facts={{ Receiver: receiver.host, 'Turned on': <Time at={receiver.since} /> }} />
              {problems.slice(0, maxProblems).map(({ message, node_id: id }) => (
                <Notice key={id + message} tone="warn" title={<Link href={`/nodes/${id}`}>{id}</Link>}>
                  <Paragraph text={message} />
                </Notice>
              ))}
              {problems.length > maxProblems && <p className="muted">And {problems.length - maxProblems} more.</p>}
            </div>
          ) : (
            <Empty title="Logs stay on their nodes">To keep them longer, forward them to Loki or VictoriaLogs.</Empty>
          )
        }
      </Loaded>
    </Section>
  );
}

/** Shows the action that turns on log forwarding, or changes its receiver. */
function Enable({ host }: { host: string | undefined }) {
  const { values, bind, reset } = useFields({ url: '', user: '', password: '', tenant: '' });
  const { url, user, password, tenant } = values;
  const label = host === undefined ? 'Forward logs' : 'Change the receiver';
  const bearer = user === '' && password !== '';
  const difference = { path: 'log_forwarding.host', before: host, after: URL.parse(url)?.host };
  return (
    <Action
      label={label}
      look="primary"
      title={label}
      operation="enableLogForwarding"
      input={{ url, ...(user && { user }), ...(password && { password }), ...(tenant && { tenant }) }}
      isIncomplete={url === ''}
      changes={[
        {
          subject: 'cluster',
          action: 'update',
          differences: [difference],
          notes: ['the receiver must accept a test line'],
        },
      ]}
      command={commandLine('enableLogForwarding', { url: url || 'URL', user, bearer, tenant })}
      onClose={reset}
      showResult={(result) => (
        <Notice
          tone={result.warnings.length > 0 ? 'warn' : 'good'}
          title={`${result.host} accepted a test line, and is now the receiver of logs`}
        >
          {result.warnings.map((text) => (
            <Paragraph key={text} text={text} />
          ))}
        </Notice>
      )}
    >
      <TextField
        label="URL"
        type="url"
        hint="Ends in /loki/api/v1/push for Loki, and in /insert/loki/api/v1/push for VictoriaLogs"
        {...bind('url')}
      />
      <div className="fields">
        <TextField label="User" hint="Optional" {...bind('user')} />
        <SecretField label="Password or token" hint="Without a user, it is a bearer token" {...bind('password')} />
        <TextField label="Tenant" hint="Optional, for Loki" {...bind('tenant')} />
      </div>
    </Action>
  );
}

function Disable({ host }: { host: string }) {
  const notes = ['its login is deleted, and lines that it does not have yet are never sent'];
  return (
    <Action
      label="Stop forwarding"
      look="danger"
      title="Stop forwarding logs"
      operation="disableLogForwarding"
      input={{}}
      changes={[
        { subject: 'cluster', action: 'update', differences: [{ path: 'log_forwarding.host', before: host }], notes },
      ]}
      command={commandLine('disableLogForwarding')}
    />
  );
}

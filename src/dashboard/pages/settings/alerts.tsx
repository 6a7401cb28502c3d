// The channels that get alerts.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { changeOf } from '#dashboard/ui/changes.tsx';
import { nameRule, SecretField, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { count, Paragraph, printable, Status } from '#dashboard/ui/text.tsx';

type Channel = ResultOf<'listAlertChannels'>[number];

const formats: Record<Channel['format'], { label: string; hint: string }> = {
  slack: { label: 'Slack', hint: 'Of an incoming webhook.' },
  email: { label: 'E-mail', hint: 'smtp://USER:PASSWORD@HOST, or smtps://…; write @ in a name or password as %40.' },
  ntfy: { label: 'ntfy', hint: 'Of the topic. With a token: https://:TOKEN@HOST/TOPIC.' },
  json: { label: 'Webhook with JSON', hint: 'It gets a POST for each alert.' },
  heartbeat: { label: 'Heartbeat', hint: 'Of an outside monitor, which alerts you if the requests stop.' },
};

export function Alerts() {
  const channels = useOperation('listAlertChannels', {}, { watch: ['alert-channel', 'alert-state'] });
  return (
    <Section title="Alert channels" actions={channels.data && <AddChannel channels={channels.data} />}>
      <LoadedTable
        label="alert channels"
        query={channels}
        keyOf={({ name }) => name}
        empty={
          <Empty title="No alerts are sent yet">
            <p>Once an operator adds a channel, it gets a message when a problem begins, and when it ends.</p>
          </Empty>
        }
        columns={[
          { title: 'Channel', cell: (channel) => <Name {...channel} /> },
          { title: 'Type', kind: 'detail', cell: ({ format }) => formats[format].label },
          {
            title: 'To',
            kind: 'detail',
            cell: ({ host, to }) => <span className="clipped">{printable(to?.join(', ') ?? host)}</span>,
          },
          { title: 'Open alerts', kind: 'detail', cell: ({ open }) => open },
          { title: 'Actions', kind: 'actions', cell: (channel) => <ChannelActions {...channel} /> },
        ]}
      />
    </Section>
  );
}

function Name({ failure, name }: Channel) {
  return (
    <>
      <strong>{name}</strong> {failure && <Status tone="bad">Failing</Status>}
      {failure && <Paragraph className="muted" text={failure.problem} />}
    </>
  );
}

function ChannelActions({ host, name }: Channel) {
  const [progress, setProgress] = useState<string>();
  return (
    <>
      <Action
        label="Send a test"
        title={`Send a test message to ${name}`}
        operation="testAlertChannel"
        input={{ name }}
        command={commandLine('testAlertChannel', { name })}
        onOpen={() => setProgress(undefined)}
        onProgress={({ message }) => setProgress(message)}
        showResult={() => (
          <Notice tone="good" title={`The receiver at ${printable(host)} has accepted the test message`} />
        )}
      >
        <Paragraph text={progress ?? 'the leading controller sends it as it sends alerts'} />
      </Action>
      <Action
        label="Remove"
        look="danger"
        title={`Remove the channel ${name}`}
        operation="deleteAlertChannel"
        input={{ name }}
        changes={[
          {
            subject: `alert-channel/${name}`,
            action: 'delete',
            notes: ['it gets no more alerts, and its URL is deleted'],
          },
        ]}
        command={commandLine('deleteAlertChannel', { name })}
      />
    </>
  );
}

function describeTest(format: Channel['format'], replaced: Channel | undefined): string {
  if (replaced) return 'the new URL gets a test message first; if that fails, the channel stays as it is';
  return format === 'heartbeat' ? 'the URL gets its first heartbeat now' : 'afterwards, send a test';
}

function describeDelay(format: Channel['format'], minutes: number): { label: string; hint: string } {
  if (format === 'heartbeat')
    return { label: 'Interval in minutes', hint: 'Let the monitor wait a few minutes longer.' };
  return {
    label: 'Delay in minutes',
    hint: `A problem that ends before the delay sends no alert, even a short crash loop. The alert comes if the problem still exists ${count(minutes, 'minute')} after it began, or sooner with another problem's alert.`,
  };
}

function AddChannel({ channels }: { channels: readonly Channel[] }) {
  const blank = { name: '', format: 'slack' as Channel['format'], url: '', from: '', to: '', minutes: '1' };
  const { bind, reset, values } = useFields(blank);
  const { format, minutes, name } = values;
  const url = values.url.trim();
  const delayS = Math.round(Number(minutes) * 60);
  const { from, to } = format === 'email' ? { from: values.from, to: values.to.split(/[ ,]+/).filter(Boolean) } : {};
  const before = channels.find((channel) => channel.name === name);
  const change = changeOf(`alert-channel/${name}`, before, {
    format,
    host: URL.parse(url)?.host,
    from,
    to,
    delay_s: delayS,
  });
  return (
    <Action
      label="Add an alert channel"
      look="primary"
      title="Add an alert channel"
      operation="addAlertChannel"
      input={{ name, format, url, from, to, delayS }}
      changes={[
        {
          ...change,
          notes: ['its URL is stored as a secret that no user can read', describeTest(format, before)],
        },
      ]}
      command={commandLine('addAlertChannel', { name: name || 'NAME', format, from, to, delay: `${delayS}s` })}
      onClose={reset}
    >
      <div className="fields">
        <TextField label="Name" placeholder="ops" required {...nameRule} {...bind('name')} />
        <SelectField
          label="Type"
          options={Object.entries(formats).map(([value, { label }]) => ({ value, label }))}
          {...bind('format')}
        />
      </div>
      <SecretField label="URL" hint={formats[format].hint} required {...bind('url')} />
      {format === 'email' && (
        <div className="fields">
          <TextField label="Sender" type="email" required {...bind('from')} />
          <TextField label="Recipients" hint="Separated by commas." type="email" multiple required {...bind('to')} />
        </div>
      )}
      <TextField {...describeDelay(format, Number(minutes))} type="number" min={0} required {...bind('minutes')} />
    </Action>
  );
}

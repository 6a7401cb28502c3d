// Moves and restores of the last day, and the actions that start and cancel a move.
import { useState } from 'react';
import { useOperation, useRecords, useServers } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { SelectField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { ctl, Sentence, Status, Time, type Tone, wordsOf } from '#dashboard/ui/text.tsx';
import { Meter } from '#dashboard/ui/usage.tsx';

type Move = ResultOf<'listMoves'>[number];

/** A move, or the restore of one database, which needs none. */
interface Row {
  key: string;
  service: string;
  phase: string;
  message: string;
  move?: Move;
}

const tones: Partial<Record<string, Tone>> = { done: 'good', failed: 'bad', cancelled: 'idle' };

function rowsOf(moves: readonly Move[], servers: ResultOf<'listDatabases'> = []): Row[] {
  // A server has `change` or `problem` for a day.
  const restores = servers.flatMap(({ change, problem, restore, server }): Row[] => {
    if (!restore || (problem ?? change) === undefined) return [];
    const kept = restore.kept_as === undefined ? '' : `; the previous one was kept as ${restore.kept_as}`;
    const message =
      problem ?? `restore of the database ${restore.database} to ${new Date(restore.at).toLocaleString()}${kept}`;
    return [{ key: server, service: server, phase: restore.state, message }];
  });
  return [...restores, ...moves.map((move) => ({ ...move, key: `${move.service}/${move.move_id}`, move }))];
}

/** Without `service`: those of all services. */
export function Moves({ service: only }: { service?: string }) {
  const moves = useOperation('listMoves', {}, { watch: ['move', 'volume-order'] });
  const servers = useServers();
  return (
    <Section title="Moves and restores" note="of the last day">
      <Loaded query={moves}>
        {(found) => (
          <Table
            label="moves"
            rows={rowsOf(found, servers.data).filter(({ service }) => (only ?? service) === service)}
            keyOf={({ key }) => key}
            textOf={({ message, service }) => `${service} ${message}`}
            empty={<Empty title="No data has moved" />}
            columns={[
              { title: 'Service', cell: ({ service }) => <ServiceLinks names={[service]} /> },
              { title: 'State', cell: ({ phase }) => <Status tone={tones[phase] ?? 'busy'}>{wordsOf(phase)}</Status> },
              {
                title: 'Details',
                cell: ({ message, move }) => (move ? <Details {...move} /> : <Sentence text={message} />),
              },
              { title: 'Started', kind: 'detail', cell: ({ move }) => move && <Time at={move.created_at} /> },
              {
                title: 'Actions',
                kind: 'actions',
                cell: ({ move }) => move && !move.ended_at && !move.switched_at && <Cancel {...move} />,
              },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}

function Details({ bytes, copied_bytes: copied, message, service }: Move) {
  return (
    <>
      <Sentence text={message} />
      {bytes && copied !== undefined ? (
        <Meter label={`Copied of ${service}`} share={Math.min(1, copied / bytes)} />
      ) : null}
    </>
  );
}

function Cancel({ service, slot }: Move) {
  const name = `${service}/${slot}`;
  return (
    <Action
      label="Cancel move"
      title={`Cancel the move of ${name}`}
      operation="cancelMove"
      input={{ name }}
      changes={[{ subject: `move of ${name}`, action: 'update', notes: ['the service keeps its data where it is'] }]}
      command={ctl('volume', 'move', name, '--cancel')}
    />
  );
}

/** `name`: `SERVICE/SLOT`. */
export function StartMove({ name, from }: { name: string; from: string }) {
  const [chosen, setChosen] = useState<string>();
  const active =
    useRecords('node').data?.filter(({ intent = 'active', state }) => state === 'active' && intent === 'active') ?? [];
  const nodes = active.map(({ node_id: id }) => id).filter((id) => id !== from);
  const to = chosen ?? nodes[0];
  if (to === undefined) return null;
  const notes = ['the service stops for the last pass', `the copy on ${from} stays, marked as outdated`];
  return (
    <Action
      label="Move"
      title={`Move the data of ${name}`}
      operation="moveVolume"
      input={{ name, to }}
      changes={[
        {
          subject: `volume/${name}`,
          action: 'update',
          differences: [{ path: 'node_id', before: from, after: to }],
          notes,
        },
      ]}
      command={ctl('volume', 'move', name, '--to', to)}
      // A node that becomes active while the dialog is open must not replace the one that the user has seen.
      onOpen={() => setChosen(to)}
      onClose={() => setChosen(undefined)}
    >
      <SelectField label="To node" options={nodes} value={to} onChange={({ target }) => setChosen(target.value)} />
    </Action>
  );
}

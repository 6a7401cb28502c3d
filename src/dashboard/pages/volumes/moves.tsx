// Moves and restores of the last day, and the action that starts a move.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useRecords, useServers } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { SelectField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Time } from '#dashboard/ui/text.tsx';
import {
  type Activity,
  ActivityProgress,
  ActivityState,
  CancelActivity,
  idOf,
  useActivities,
} from '#dashboard/pages/activities.tsx';

/**
 * Returns the last day's restores of single databases as rows for the table of moves, which would not have them
 * otherwise.
 */
function databaseRestores(changes: readonly Activity[] = [], servers: ResultOf<'listDatabases'> = []): Activity[] {
  // A server has `change` or `problem` for a day.
  return servers.flatMap(({ change, problem, restore, server }) => {
    const activity = changes.find(({ service }) => service === server);
    if (!activity || !restore || (problem ?? change) === undefined) return [];
    const kept = restore.kept_as === undefined ? '' : `; the previous one was kept as ${restore.kept_as}`;
    const message =
      problem ?? `restore of the database ${restore.database} to ${new Date(restore.at).toLocaleString()}${kept}`;
    // The page of the server has the action.
    return { ...activity, message, is_cancellable: false };
  });
}

/** Shows the moves and restores of one service, or of all. */
export function Moves({ service: only }: { service?: string }) {
  const moves = useActivities('move');
  const restores = databaseRestores(useActivities('database-change').data, useServers().data);
  return (
    <Section title="Moves and restores" note="of the last day">
      <Loaded query={moves}>
        {(found) => (
          <Table
            label="moves"
            rows={[...restores, ...found].filter(({ service }) => (only ?? service) === service)}
            keyOf={idOf}
            textOf={({ message, service }) => `${service} ${message}`}
            empty={<Empty title="No data has moved" />}
            columns={[
              { title: 'Service', cell: ({ service = '' }) => <ServiceLinks names={[service]} /> },
              { title: 'State', cell: (move) => <ActivityState activity={move} /> },
              { title: 'Details', cell: (move) => <ActivityProgress activity={move} /> },
              { title: 'Since', kind: 'detail', cell: ({ since }) => <Time at={since} /> },
              { title: 'Actions', kind: 'actions', cell: (move) => <CancelActivity activity={move} /> },
            ]}
          />
        )}
      </Loaded>
    </Section>
  );
}

/** Shows the action that moves the data of a slot to another node. `name` is `SERVICE/SLOT`. */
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
      command={commandLine('moveVolume', { name, to })}
      // A node that becomes active while the dialog is open must not replace the one that the user has seen.
      onOpen={() => setChosen(to)}
      onClose={() => setChosen(undefined)}
    >
      <SelectField label="To node" options={nodes} value={to} onChange={({ target }) => setChosen(target.value)} />
    </Action>
  );
}

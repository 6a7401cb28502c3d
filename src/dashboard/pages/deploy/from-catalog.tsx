// The apps of all catalogs, and the catalogs themselves.
import { useQuery } from '@tanstack/react-query';
import { commandLine } from '#model/core/advice.ts';
import { publicCatalog } from '#model/stacks/catalogs.ts';
import { call } from '#dashboard/api/client.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Findings, type StackEvent } from '#dashboard/ui/review.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { count, Time } from '#dashboard/ui/text.tsx';
import { AppCards } from './app-cards.tsx';
import { DeployPage } from './page.tsx';

type Catalog = ResultOf<'listCatalogs'>[number];

export default function FromCatalog() {
  const catalogs = useOperation('listCatalogs', {}, { watch: ['catalog'] });
  return (
    <DeployPage from="catalog" actions={<AddCatalog />}>
      <Loaded query={catalogs}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="No catalog yet">
              <p>
                An operator can add Dokploy's public catalog, which has hundreds of apps, such as WordPress, Gitea and
                n8n.
              </p>
              <AddPublicCatalog />
            </Empty>
          ) : (
            <>
              <Apps catalogs={found} />
              <Catalogs catalogs={found} />
            </>
          )
        }
      </Loaded>
    </DeployPage>
  );
}

/** Lists the apps of all catalogs. */
function Apps({ catalogs }: { catalogs: readonly Catalog[] }) {
  const search = useQuery({
    queryKey: ['searchApps', catalogs.map(({ commit, name }) => [name, commit])],
    // The warnings name the catalogs that could not be read.
    async queryFn({ signal }) {
      const events: StackEvent[] = [];
      return { apps: await call('searchApps', {}, { signal, onProgress: (event) => events.push(event) }), events };
    },
    meta: { watch: [] },
    refetchInterval: false,
  });
  return (
    <Section title="Apps">
      <Loaded query={search}>
        {({ apps, events }) => (
          <>
            <Findings events={events} />
            <AppCards apps={apps} commits={new Map(catalogs.map(({ commit, name }) => [name, commit]))} />
          </>
        )}
      </Loaded>
    </Section>
  );
}

function Catalogs({ catalogs }: { catalogs: readonly Catalog[] }) {
  return (
    <Section title="Catalogs">
      <Table
        label="catalogs"
        rows={catalogs}
        keyOf={({ name }) => name}
        columns={[
          { title: 'Catalog', cell: ({ name }) => <strong>{name}</strong> },
          { title: 'Repository', kind: 'detail', cell: ({ url }) => <code className="muted">{url}</code> },
          { title: 'Licence', kind: 'detail', cell: ({ license = 'None found' }) => license },
          { title: 'Updated', kind: 'detail', cell: ({ updated_at: at }) => <Time at={at} /> },
          { title: 'Actions', kind: 'actions', cell: ({ name }) => <CatalogActions name={name} /> },
        ]}
      />
    </Section>
  );
}

function CatalogActions({ name }: { name: string }) {
  const subject = `catalog/${name}`;
  return (
    <>
      <Action
        label="Update"
        title={`Update the catalog ${name}`}
        operation="updateCatalog"
        input={{ name }}
        changes={[{ subject, action: 'update', notes: ['it gets its newest commit; no app changes'] }]}
        command={commandLine('updateCatalog', { name })}
        showResult={({ catalog, changed }) => (
          <p>{changed ? `It now has ${count(catalog.templates, 'app')}.` : 'It was up to date.'}</p>
        )}
      />
      <Action
        label="Remove"
        look="danger"
        title={`Remove the catalog ${name}`}
        operation="removeCatalog"
        input={{ name }}
        changes={[{ subject, action: 'delete', notes: ['its apps keep running'] }]}
        command={commandLine('removeCatalog', { name })}
      />
    </>
  );
}

const fetchNote = 'a builder fetches the repository, which may take a minute';

function AddPublicCatalog() {
  const notes = [fetchNote, 'its templates are written by others, and nothing reviews them; no app is installed yet'];
  return (
    <Action
      label="Add the public catalog"
      look="primary"
      title="Add the public catalog"
      operation="addCatalog"
      input={{ url: publicCatalog }}
      changes={[{ subject: publicCatalog, action: 'create', notes }]}
      command={commandLine('addCatalog', { url: publicCatalog })}
    />
  );
}

function AddCatalog() {
  const { values, bind, reset } = useFields({ url: '', name: '' });
  const url = values.url.trim();
  const name = values.name.trim();
  return (
    <Action
      label="Add a catalog"
      title="Add a catalog"
      operation="addCatalog"
      input={{ url, name: name || undefined }}
      isIncomplete={url === ''}
      changes={[
        {
          subject: name ? `catalog/${name}` : 'catalog',
          action: 'create',
          notes: [fetchNote],
        },
      ]}
      command={commandLine('addCatalog', { url, name })}
      onOpen={reset}
    >
      <TextField
        label="Repository"
        hint={`A public one with templates in Dokploy's format, such as ${publicCatalog}`}
        required
        {...bind('url')}
      />
      <TextField label="Name" hint="By default from the URL" {...bind('name')} />
    </Action>
  );
}

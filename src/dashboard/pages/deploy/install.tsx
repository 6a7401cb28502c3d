// One app of a catalog: what it runs, what it asks for, and its installation.
import { type ReactNode, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { withoutDigests } from '#dashboard/ui/differences.ts';
import { SecretField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Facts, Loaded, Notice, Page, Section } from '#dashboard/ui/layout.tsx';
import { FoldedField, usePastedVariables } from '#dashboard/ui/pasted-variables.tsx';
import { hostOf, newSeed } from '#dashboard/ui/values.ts';
import { Output, printable } from '#dashboard/ui/text.tsx';
import { listAccess } from '#model/grants/access-names.ts';
import { summaryOf } from './app-cards.tsx';
import { AppLogo } from './app-logo.tsx';
import { useProgress } from './progress.tsx';

type Shown = ResultOf<'showApp'>;

/** Shows the page that installs an app of a catalog as a stack. */
export default function Install({ template }: { template: string }) {
  const shown = useOperation('showApp', { template }, { watch: ['catalog'], everyMs: Infinity });
  const name = template.replace(/^.*\//, '');
  const { values, bind } = useFields({
    stack: useOwnStack() ?? name.toLowerCase().replaceAll(/[^a-z0-9]+/g, '-'),
    host: '',
  });
  const [variables, setVariables] = useState<Record<string, string>>({});
  const pasted = usePastedVariables();
  const typed = Object.entries(variables).filter(([, value]) => value);
  const allVariables = { ...pasted.variables, ...Object.fromEntries(typed) };
  const [seed] = useState(newSeed);
  const stack = values.stack.trim();
  const host = hostOf(values.host);
  const baseDomain = useOperation('showBaseDomain', {}, { watch: ['cluster'] }).data?.domain;
  const { page, callbacks } = useProgress(stack);
  const form = ({ missing, routes }: Shown) => (
    <Section title="Install">
      <TextField label="Stack" hint="Its name in the cluster" {...bind('stack')} />
      {routes.length > 0 && (
        <TextField
          label="Host name"
          placeholder={`${stack}.${baseDomain ?? 'example.org'}`}
          hint={
            baseDomain
              ? `Leave it empty for ${stack}.${baseDomain}`
              : 'Without a domain, use a name that ends in .local'
          }
          {...bind('host')}
        />
      )}
      {missing.map(({ is_required: isRequired, name: variable }) => (
        <SecretField
          key={variable}
          label={variable}
          hint={isRequired ? 'Required' : 'May stay empty'}
          value={variables[variable] ?? ''}
          onChange={({ target }) => setVariables({ ...variables, [variable]: target.value })}
        />
      ))}
      <FoldedField pasted={pasted} />
      <div className="row">
        <Action
          label="Install"
          look="primary"
          title={`Install ${name} as ${stack}`}
          operation="deployApp"
          input={{
            stack,
            template,
            seed,
            hosts: host ? [{ host }] : [],
            variables: allVariables,
          }}
          isDisabled={
            stack === '' ||
            pasted.isIncomplete ||
            (routes.length > 0 && host === '' && baseDomain === undefined) ||
            missing.some((variable) => variable.is_required && !allVariables[variable.name])
          }
          command={commandLine('installApp', { template, stack, host })}
          {...callbacks}
        />
      </div>
    </Section>
  );
  return (
    page || (
      <Page
        title={printable(shown.data?.app.title ?? name)}
        logo={shown.data && <AppLogo app={shown.data.app} commit={shown.data.catalog.commit} />}
        parents={[{ label: 'Catalog', href: '/deploy?from=catalog' }]}
        summary={shown.data && summaryOf(shown.data.app)}
      >
        <Loaded query={shown}>
          {(found) => (
            <div className="columns">
              {form(found)}
              <About shown={found} />
            </div>
          )}
        </Loaded>
      </Page>
    )
  );
}

const lines = (texts: readonly string[]): ReactNode =>
  texts.length > 0 && texts.map((text) => <div key={text}>{printable(text)}</div>);

/** Shows the facts and warnings of an app's template. */
function About({ shown }: { shown: Shown }) {
  const { access, app, catalog, files, fixed, generated, images, published, readable, refused, routes } = shown;
  const warnings = {
    'It cannot be installed': refused,
    'It needs access to its machine, which an operator must grant': access.map(
      (request) => `${request.service}: ${listAccess(request.access)}`,
    ),
    'The template has publicly known passwords': fixed,
    'Viewers can read these passwords': readable,
  };
  return (
    <Section title="Template">
      {Object.entries(warnings).map(
        ([title, texts]) =>
          texts.length > 0 && (
            <Notice key={title} tone={texts === refused ? 'bad' : 'warn'} title={title}>
              {lines(texts)}
            </Notice>
          ),
      )}
      <div className="card padded wide">
        <Facts
          facts={{
            Version: app.version,
            Images: lines(images.map(withoutDigests)),
            Routes: lines([...new Set(routes.map(({ port, service }) => `${service}:${port}`))]),
            'Published ports': lines(published),
            'Generated secrets': generated.length > 0 && generated.length,
            Links: lines(app.links),
            Catalog: catalog.url,
            'Licence of the template': lines([
              catalog.license ?? 'None found',
              ...(catalog.copyright ? [catalog.copyright] : []),
            ]),
          }}
        />
      </div>
      <details>
        <summary>Its files</summary>
        <Output
          label="Files of the template"
          text={`# docker-compose.yml\n${files.compose}\n# template.toml\n${files.toml}`}
        />
      </details>
    </Section>
  );
}

// Installs and updates the apps of catalogs, as ordinary stacks.
// Guarantees: only the deployment writes. A value that was generated for a stack is not generated again while the
// cluster has it. A template has the rights of a deployer of its stack, whichever user installs it.
import type { AddedRoute } from '#compose/added-routes.ts';
import { describeFinding } from '#compose/file/findings.ts';
import type { Side } from '#compose/templates/merge.ts';
import type { AppSummary, Rendered, RenderInput } from '#compose/templates/render.ts';
import type { TemplateTexts } from '#compose/templates/template.ts';
import { type Advice, advise, commandFor, messageFields, warningFields, warningsIn } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Catalog, Deployment, Stack } from '#model/core/generated.ts';
import { wildcardOf } from '#model/ingress/routes.ts';
import { describeTerms, exampleHost, labelOf } from '#model/stacks/catalogs.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import { deployBundle, diffBundle } from '#ops/stacks/deploy.ts';
import type { Basis, DeployInput } from '#ops/stacks/stored-input.ts';
import { currentNumber } from '#plan/stacks/deployments.ts';
import { readContent, readStackRecord, readStackState, readVariables } from '#ops/stacks/record.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import type { StackEvent } from '#ops/stacks/events.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { parse } from '#ops/write/parsers.ts';
import type { Preview } from '#ops/write/preview.ts';
import { findTemplate, type FoundTemplate, type ListedApp } from './catalogs.ts';

/** What an app would be, installed at `exampleHost`. */
export interface ShownApp extends AppSummary {
  app: ListedApp;
  catalog: Catalog;
  files: TemplateTexts;
  /** The names of the variables that get a generated value. */
  generated: string[];
  /** Why it can't be installed, if no required variable is missing. */
  refused: string[];
  /** The catalogs that could not be searched. */
  warnings: string[];
}

/** The input of `deployApp` and `diffApp`. */
export interface AppInput
  extends Pick<
    DeployInput,
    | 'confirmed'
    | 'dataOn'
    | 'ignoreDataOn'
    | 'keepImages'
    | 'laterRevisions'
    | 'noBackup'
    | 'prune'
    | 'showValues'
    | 'stack'
  > {
  /** `[CATALOG/]NAME` of the template to install. Without it, the stack is updated from its template. */
  template?: string | undefined;
  /**
   * One without a service is the host name of the app. Default: `STACK.BASE` below the base domain; for an update,
   * those of the last deployment.
   */
  hosts?: Pick<AddedRoute, 'host' | 'port' | 'service'>[] | undefined;
  /** They become variables of the cluster, and have precedence over the template's. */
  variables?: Record<string, string> | undefined;
  /** Whose lines count if the user and the template have changed the same ones. */
  prefer?: Side | undefined;
  /**
   * At least 32 random characters, from which new passwords are derived. A grant covers them, so repeat it with
   * `confirmed`.
   */
  seed?: string | undefined;
}

type Choices = Pick<RenderInput, 'baseDomain' | 'hosts' | 'known' | 'previous' | 'stack'> & Pick<AppInput, 'seed'>;

/** Converts a template to the files of a stack. Passwords are derived from `seed`, which is random by default. */
async function render(
  context: AgentsContext,
  { texts }: FoundTemplate,
  { seed = context.random.hex(32), ...choices }: Choices,
) {
  if (seed.length < 32) throw new PhotonError('invalid_argument', 'the seed has fewer than 32 characters');
  const cluster = await readRecord(context, 'cluster', []);
  return parse(context, 'template', { ...choices, template: texts, seed, cluster, nowMs: context.clock.now() });
}

/**
 * Describes the template `[CATALOG/]NAME`, and what it asks for. Throws `invalid_argument` if it is invalid, and as
 * `findTemplate`. With `stack`, it throws if the app can't be installed under that name, and asks for no variable that
 * the cluster has kept for it.
 * @role viewer for stacks
 */
export async function showApp(
  context: AgentsContext,
  { stack, template }: { template: string; stack?: string },
): Promise<ShownApp> {
  const found = await findTemplate(context, template);
  const { app, catalog, texts: files, unsearched: warnings } = found;
  const record = stack === undefined ? undefined : await checkInstall(context, stack, found);
  const storedVariableNames = [...(record?.variables?.names ?? []), ...(record?.inherits ?? [])];
  const choices = { stack: stack ?? labelOf(app.name), hosts: [{ host: exampleHost }], known: {} };
  const { refused, summary, variables } = await render(context, found, choices);
  const missing = summary.missing.filter(({ name }) => !storedVariableNames.includes(name));
  const refusals = summary.missing.some((variable) => variable.is_required) ? [] : refused.map(describeFinding);
  return { ...summary, app, catalog, files, missing, generated: Object.keys(variables), refused: refusals, warnings };
}

/**
 * Checks that an app can be installed as `stack`, and returns the record that a deleted stack of that name has left, if
 * any. Throws `invalid_argument` if the stack exists, or if a catalog that may have the same app could not be searched.
 */
async function checkInstall(context: AgentsContext, stack: string, { app, unsearched: [why] }: FoundTemplate) {
  if (why !== undefined)
    throw new PhotonError('invalid_argument', why, { next: `Name the app's catalog: ${app.catalog}/${app.name}` });
  const record = await readStackRecord(context, stack);
  if (!record?.source?.git && !(await readRecords(context, 'service')).some((record) => record.stack === stack))
    return record;
  const update = record?.source?.template
    ? advise`. To update it, or to wait for it and print its URL: ${commandFor('deployApp', { stack })}`
    : '';
  throw new PhotonError('invalid_argument', `the stack ${stack} exists; nothing was written`, {
    next: advise`Choose another name with --as STACK${update}`,
  });
}

/** Returns the files of a deleted stack, whose data has their passwords. Throws as `readContent`. */
async function readDeleted(context: StackContext, record: Stack): Promise<RenderInput['previous']> {
  const { lineage } = await readStackState(context, record.stack);
  const kept = lineage.filter(({ version }) => version !== undefined);
  // An edit has the files of its template too.
  const last = kept.find(({ origin }) => origin.type === 'template') ?? kept[0];
  if (!last) return undefined;
  const { content } = await readContent(context, record, last.number).catch((thrown: unknown) => {
    const error = asPhotonError(thrown);
    if (error.class === 'retryable') throw thrown;
    throw new PhotonError(
      error.code,
      `could not read the passwords of the deleted stack ${record.stack}: ${error.message}`,
      {
        next: advise`Choose another name with --as STACK, or delete its data, and then run: ${commandFor('deleteStack', { stack: record.stack, purge: true })}`,
      },
    );
  });
  return { bundle: content.bundle, isDeleted: true };
}

/**
 * Returns the template, the stack's record, the host names and the previous files for an installation (with `template`)
 * or an update (without). Throws `invalid_argument` if the stack to update did not come from a template.
 */
async function readStart(context: StackContext, { hosts, prefer, stack, template }: AppInput) {
  if (template !== undefined) {
    const found = await findTemplate(context, template);
    const record = await checkInstall(context, stack, found);
    const baseDomain = (await readRecord(context, 'cluster', []))?.base_domain;
    return { found, record, baseDomain, hosts: hosts ?? [], previous: record && (await readDeleted(context, record)) };
  }
  const record = await readStackRecord(context, stack);
  const installedTemplate = record?.source?.template;
  if (!installedTemplate)
    throw new PhotonError('invalid_argument', `no stack ${stack} comes from a catalog`, {
      next: advise`See: ${commandFor('listStacks')}`,
    });
  const { bundle } = (await readContent(context, record)).content;
  if (!bundle.template_files)
    throw new PhotonError(
      'invalid_argument',
      `the last deployment of ${stack} came from other files, which an update would replace`,
      {
        next: advise`Roll back to a deployment of the template first: ${commandFor('stackHistory', { stack })}`,
      },
    );
  const found = await findTemplate(context, `${installedTemplate.catalog}/${installedTemplate.name}`);
  // Not that of the cluster, whose change must not rename or publish an app.
  const { base_domain: baseDomain } = installedTemplate;
  return { found, record, baseDomain, hosts: hosts ?? installedTemplate.hosts ?? [], previous: { bundle, prefer } };
}

type Prepared = [deployment: DeployInput, basis: Basis, warnings: (string | Advice)[]];

/**
 * Renders the template for an installation (with `template`) or an update, and yields notes for the user. Returns the
 * arguments of `deployBundle`, and the warnings to show after it. Throws `invalid_argument` if a required variable is
 * missing, or a given one would replace a stored value.
 */
async function* prepare(context: StackContext, input: AppInput): AsyncGenerator<StackEvent, Prepared> {
  const { hosts: _hosts, prefer, seed, template, variables: givenVariables = {}, ...options } = input;
  const { stack } = options;
  const { baseDomain, found, hosts, previous, record } = await readStart(context, input);
  const { app, catalog } = found;
  const storedVariables = await readVariables(context, record);
  const replaced = Object.keys(givenVariables).filter(
    (name) => Object.hasOwn(storedVariables, name) && storedVariables[name] !== givenVariables[name],
  );
  if (replaced.length > 0)
    throw new PhotonError(
      'invalid_argument',
      `the cluster has other values for ${replaced.join(', ')}, which the app's data may need`,
      {
        where: `stack ${stack}`,
        next: advise`Leave them out of --env-file. To replace one anyway, first run: ${commandFor('setStackVariable', { stack, name: replaced[0] ?? 'NAME' })}`,
      },
    );
  const known = { ...storedVariables, ...givenVariables };
  const rendered = await render(context, found, {
    stack,
    baseDomain,
    hosts,
    known,
    seed,
    ...(previous && { previous }),
  });
  const { bundle, changes, summary, unedited, variables: generatedVariables } = rendered;
  const missingRequired = summary.missing.flatMap(({ is_required: isRequired, name }) => (isRequired ? name : []));
  if (missingRequired.length > 0)
    throw new PhotonError(
      'invalid_argument',
      `${app.name} needs a value for ${missingRequired.join(', ')}; nothing was written`,
      {
        next: 'Write lines NAME=VALUE to a file, and add --env-file FILE',
      },
    );
  yield {
    type: 'note',
    message: `The template ${app.name} is from ${catalog.url} (${describeTerms(catalog)})`,
    is_quote: true,
  };
  if (template === undefined && changes.length === 0)
    yield {
      type: 'note',
      ...messageFields(
        advise`It has not changed. To look for a newer one: ${commandFor('updateCatalog', { name: catalog.name })}`,
      ),
    };
  for (const message of changes) yield { type: 'note', message, is_quote: true };
  if (Object.keys(generatedVariables).length > 0)
    yield {
      type: 'note',
      ...messageFields(
        advise`Its generated values are kept as secrets. To see them: ${commandFor('stackVariables', { stack })}`,
      ),
    };
  const usesBase =
    baseDomain !== undefined && rendered.hosts.some(({ host }) => wildcardOf(host) === `*.${baseDomain}`);
  const installed = { catalog: catalog.name, name: app.name, commit: catalog.commit, hosts: [...rendered.hosts] };
  const deployment: DeployInput = {
    ...options,
    bundle: { ...bundle, image_volumes: await found.repository.imageVolumes(summary.images) },
    setVariables: { ...givenVariables, ...generatedVariables },
    basedOn: currentNumber(record),
    origin: { type: 'template', template: `${catalog.name}/${app.name}`, commit: catalog.commit },
    source: { template: { ...installed, ...(usesBase && { base_domain: baseDomain }) } },
  };
  const warnings = warningsOf(input, rendered, (await readStackState(context, input.stack)).lineage);
  if (template !== undefined || !previous) return [deployment, { type: 'template' }, warnings];
  const changedFiles = Object.keys(bundle.files).filter(
    (path) => bundle.files[path]?.text !== previous.bundle.files[path]?.text,
  );
  // Any deployer of the stack may have chosen the template of an update, its host names and its edits.
  return [deployment, { type: 'edit', seen: unedited, changed: prefer === 'own' ? [] : changedFiles }, warnings];
}

/** Returns what the user must check after a deployment. */
function warningsOf(input: AppInput, rendered: Rendered, lineage: readonly Deployment[]): (string | Advice)[] {
  const { diverging, summary, variables: generatedVariables } = rendered;
  const { hosts = [], stack, template, variables: requested = {} } = input;
  const warnIfAny = (names: string[], text: string): string[] =>
    names.length > 0 ? [`${text}: ${names.join(', ')}`] : [];
  const partlyReplaced = diverging.filter((name) => Object.hasOwn(requested, name));
  const routeHints = summary.routes.length === 0 ? hosts.map(({ host }) => `--host ${host}=SERVICE:PORT`) : [];
  const losesEdits = template !== undefined && lineage.some(({ origin }) => origin.type === 'edit');
  const rollback = commandFor('rollbackStack', { stack, to: lineage[0]?.number });
  return [
    losesEdits ? advise`The app starts without the edits that ${stack} had. To restore them: ${rollback}` : [],
    warnIfAny(routeHints, 'The template names no port for HTTP, so the app gets no route. To add one'),
    warnIfAny(partlyReplaced, 'The template has these values in other places too, which keep their own'),
    warnIfAny(
      template === undefined ? Object.keys(generatedVariables) : [],
      "The update generates new values, which the app's data does not have",
    ),
    warnIfAny(
      summary.readable,
      'Warning: viewers can read these passwords, which the template puts into a command, check or label',
    ),
    warnIfAny(
      summary.fixed,
      `Warning: the template has publicly known passwords. Change them in the app and with stack edit ${stack}`,
    ),
  ].flat();
}

/**
 * Installs an app of a catalog as a stack, or updates such a stack and keeps the user's changes of its files. Throws
 * `invalid_argument` if a host name or a required variable is missing, or a given one would replace that of the
 * cluster; `conflict` if both have changed the same lines; and as `showApp` and `deployStack`.
 * @role deployer for stacks, changes, secret
 */
export async function* deployApp(context: StackContext, input: AppInput): AsyncGenerator<StackEvent, Written[]> {
  const [deployment, basis, warnings] = yield* prepare(context, input);
  const written = yield* deployBundle(context, deployment, basis);
  // Last, so that the plan does not push them out of sight.
  for (const message of warnings) yield { type: 'warning', ...messageFields(message) };
  return written;
}

/**
 * Returns what `deployApp` would change. Writes nothing, and throws as `deployApp`.
 * @role deployer for stacks, secret
 */
export async function* diffApp(
  context: StackContext,
  input: AppInput,
): AsyncGenerator<StackEvent, Preview & { warnings: string[] }> {
  const [deployment, basis, warnings] = yield* prepare(context, input);
  const preview = yield* diffBundle(context, deployment, basis);
  return { ...preview, ...warningFields([...warningsIn(preview), ...warnings]) };
}

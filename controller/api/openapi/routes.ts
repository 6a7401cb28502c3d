// The routes that are not operations, as OpenAPI describes them.
import { answerPath, changesPath, controllersPath, mediaTypes, portsHeader } from '#api/user-protocol.ts';
import { webhookPath } from '#model/stacks/git.ts';
import type { Schema } from '#model/validation/schema.ts';

/** The keywords that the document uses. */
export interface ApiSchema extends Omit<Schema, 'additionalProperties' | 'items' | 'properties'> {
  properties?: Record<string, ApiSchema>;
  additionalProperties?: boolean | ApiSchema;
  items?: ApiSchema;
  anyOf?: ApiSchema[];
}

type Content = Record<string, { schema: ApiSchema }>;

export interface Parameter {
  name: string;
  in: 'path' | 'query' | 'header';
  description: string;
  required?: true;
  schema: ApiSchema;
}

export interface Route {
  operationId: string;
  tags: [string];
  description: string;
  parameters?: Parameter[];
  requestBody?: { required: true; content: Content };
  responses: Record<string, { description: string; headers?: object; content?: Content }>;
  /** Empty: it needs no login. */
  security?: [];
  'x-role'?: string;
}

export const json = 'application/json';
export const text = { type: 'string' };
export const count = { type: 'integer', minimum: 0 };
export const ref = (name: string): ApiSchema => ({ $ref: `#/components/schemas/${name}` });
export const objectOf = (properties: Record<string, ApiSchema>, required = Object.keys(properties)): ApiSchema => ({
  type: 'object',
  properties,
  required,
});
export const body = (schema: ApiSchema): Pick<Route, 'requestBody'> => ({
  requestBody: { required: true, content: { [json]: { schema } } },
});
export const query = (name: string, description: string, schema: ApiSchema = text): Parameter => ({
  name,
  in: 'query',
  description,
  schema,
});
export const failure = {
  description: 'An error as RFC 9457 defines it.',
  content: { [mediaTypes.error]: { schema: ref('ApiError') } },
};

const answer = (description: string, schema: ApiSchema, type = json): Route['responses'] => ({
  200: { description, content: { [type]: { schema } } },
});
const done = (description: string): Route['responses'] => ({ 204: { description } });
const redirect = (description: string): Route['responses'] => ({ 303: { description } });
const socket = (description: string): Route['responses'] => ({
  101: { description: `A WebSocket, over HTTP/1.1. ${description}` },
});
const object = { type: 'object' };
const session = answer('The key of a new session, whose cookie is set.', objectOf({ key: text }));
const webAuthn = answer('The options for the authenticator, as WebAuthn defines them.', object);
const transfer = socket('The client sends the data as binary messages, and the agent answers with JSON.');

type Row = [route: string, id: string, description: string, responses: Route['responses'], more?: Partial<Route>];

const about: Row[] = [
  ['GET /v1/openapi.json', 'readOpenApi', 'This document.', answer('OpenAPI 3.1.', object)],
  ['GET /v1/docs', 'readDocs', 'This document as a page.', answer('The page.', text, 'text/html')],
];

const changes: Row = [
  `GET ${changesPath}`,
  'followChanges',
  'Names the records that change, as server-sent events. After the event `reset`, read everything again. Resumes at any controller.',
  answer(
    "The `data` of each event `changes`. Its `id` is the store's revision.",
    { type: 'array', items: ref('ChangeNotice') },
    'text/event-stream',
  ),
  {
    parameters: [
      query('kinds', 'Only these kinds of records, separated by commas.'),
      query('after', 'The id of the last known event.', count),
      { name: 'Last-Event-ID', in: 'header', description: 'As `after`, and has precedence.', schema: text },
    ],
  },
];

const device = {
  ...text,
  description: 'A random secret of the client, of at least 16 characters. A known one has its own limit of attempts.',
};
const passwordLogin = body(objectOf({ name: text, password: text, code: text, device }, ['name', 'password']));

const logins: Row[] = [
  [
    'GET /v1/login/methods',
    'readLoginMethods',
    'What works at this address, besides links and passwords.',
    answer('The methods.', ref('LoginMethods')),
  ],
  [
    'POST /v1/login/link',
    'logInByLink',
    'Logs in once with the fragment of a login link.',
    session,
    body(objectOf({ token: text })),
  ],
  [
    'POST /v1/login/password',
    'logInByPassword',
    'Logs a browser in with a password, and the code for TOTP.',
    session,
    passwordLogin,
  ],
  [
    'POST /v1/login/password/token',
    'logInByPasswordForToken',
    'Logs another client in with a password, and the code for TOTP.',
    answer('The token of a session.', objectOf({ token: text })),
    passwordLogin,
  ],
  [
    'POST /v1/login/oidc',
    'beginOidcLogin',
    'Begins the login of a browser at the OIDC provider.',
    answer('The page keeps `flow`, and opens `url`.', objectOf({ url: text, flow: text })),
  ],
  [
    'GET /v1/login/oidc/callback',
    'returnFromOidc',
    'The provider redirects here.',
    redirect('To `/login`, with the same query.'),
  ],
  [
    'POST /v1/login/oidc/session',
    'finishOidcLogin',
    "Logs in with the query of the provider's redirect.",
    session,
    body(objectOf({ flow: text, query: text })),
  ],
  [
    'POST /v1/login/device',
    'beginDeviceLogin',
    "Begins the OIDC provider's device flow.",
    answer('The codes.', ref('DeviceLogin')),
  ],
  [
    'POST /v1/login/device/session',
    'pollDeviceLogin',
    'Asks whether the user has confirmed the device flow.',
    answer('The token of a session, once the user has confirmed.', ref('DeviceSession')),
    body(objectOf({ device_code: text })),
  ],
  ['POST /v1/login/passkey/options', 'beginPasskeyLogin', 'Begins a login with a passkey.', webAuthn],
  ['POST /v1/login/passkey', 'logInByPasskey', "Logs in with the authenticator's response.", session, body(object)],
  ['POST /v1/logout', 'logOut', 'Ends the session of the request.', done('The session has ended.')],
];

const changed = { ...session, ...done('It is changed. With an invitation, the status is 200.') };

const account: Row[] = [
  [
    'GET /v1/account',
    'readAccount',
    'The user of the session, or of an invitation as the bearer token.',
    answer('The user.', ref('Account')),
  ],
  [
    'POST /v1/account/password',
    'setPassword',
    "Sets the user's password, or its TOTP: `seed` and its `code`, or false. Needs an invitation, or a session from the last 10 minutes.",
    changed,
    body(
      objectOf(
        { password: text, totp: { anyOf: [objectOf({ seed: text, code: text }), { type: 'boolean' }] }, device },
        [],
      ),
    ),
  ],
  ['POST /v1/account/passkeys/options', 'beginNewPasskey', 'Begins to add a passkey.', webAuthn],
  [
    'POST /v1/account/passkeys',
    'addPasskey',
    "Adds a passkey, with the authenticator's response. Needs an invitation, or a session from the last 10 minutes.",
    changed,
    body(objectOf({ response: object, name: text }, ['response'])),
  ],
];

const node = '/v1/nodes/{node}';
const instance = '{service}/{instance}';
const lines = (description: string): Route['responses'] =>
  answer(`${description} on each line.`, object, mediaTypes.lines);

/** The controller passes these on to the agent of a node. */
const agents: Row[] = [
  [
    `GET ${node}/logs/${instance}`,
    'relayLogs',
    'The output of one instance. `readLogs` merges that of many.',
    lines('One line of the app'),
    {
      parameters: [
        query('after', 'The `at` of the last known line.'),
        query('since', 'Milliseconds since 1970.', count),
        query('until', 'The same; not with `follow`.', count),
        query('tail', 'Only so many of the last lines.', count),
        query('grep', 'Only lines with this text.'),
        query('stack', 'Of the archived output, only that of this stack. Required with a role for a stack.'),
        query('archived', 'Only archived output.', { type: 'string', enum: ['true'] }),
        query('follow', 'Also new lines.', { type: 'string', enum: ['true'] }),
      ],
    },
  ],
  [
    `GET ${node}/logs`,
    'relayGoneInstances',
    'Deleted instances whose output the node keeps.',
    lines('One instance'),
    {
      parameters: [
        { ...query('name', 'Of instances or services, or `stack/NAME`, with commas between them.'), required: true },
      ],
    },
  ],
  [`GET ${node}/usage`, 'relayUsage', 'The usage of a node and its instances.', answer('The usage.', object)],
  [
    `GET ${node}/usage/history`,
    'relayUsageHistory',
    'The usage, restarts and requests that a node has recorded.',
    lines('The step, then the sums of one step or of one series'),
    {
      parameters: [
        { ...query('since', 'In milliseconds since 1970.', count), required: true },
        { ...query('until', 'In milliseconds since 1970, at most 750 steps later.', count), required: true },
        { ...query('step', 'In milliseconds: a minute, ten minutes or an hour.', count), required: true },
        query('stack', 'Only this stack; empty for services without one.'),
        query('service', 'Only this service; empty for the node itself.'),
        query('route', 'Only this host name with its path.'),
      ],
    },
  ],
  [`GET ${node}/volumes`, 'relayVolumes', 'The volumes of a node.', lines('One volume')],
  [
    `DELETE ${node}/volumes/{volume}`,
    'relayVolumeDeletion',
    'Deletes a volume with its data.',
    { 200: { description: 'It is deleted.' } },
  ],
  [
    `GET ${node}/volumes/{volume}/{sha256}`,
    'relayVolumeFiles',
    'Sends the files of a new volume, as a tar file.',
    transfer,
    { parameters: [{ ...query('bytes', 'The size of the files.', count), required: true }] },
  ],
  [
    `GET ${node}/images/{image}`,
    'relayImage',
    'Sends an image: its configuration, then its uncompressed layers. Without parameters, asks whether the node has it.',
    { ...transfer, 200: { description: 'The node has the image.' } },
    {
      parameters: [
        query('name', 'The name of the image.'),
        query('sizes', 'The size of each part, separated by commas.'),
      ],
    },
  ],
  [
    `GET ${node}/tunnel/${instance}`,
    'relayTunnel',
    'One TCP connection to an app.',
    {
      ...socket('Binary messages carry the bytes.'),
      200: { description: 'Without a request for a WebSocket: the tunnel is allowed.' },
    },
    { parameters: [query('port', 'Default: that of the service.', count)] },
  ],
  [
    `GET ${node}/debug/${instance}`,
    'relayTerminal',
    'A terminal beside an app, or a command in its container.',
    socket(
      'The client sends its request as JSON, then input as binary messages. The agent sends the output, and finally the exit code.',
    ),
  ],
];

const clients: Row[] = [
  [
    `GET ${controllersPath}`,
    'listControllers',
    'The controllers at which a client can continue, and the CAs of their certificates.',
    answer(
      'The cluster.',
      objectOf({ cluster_id: text, controllers: { type: 'array', items: text }, roots_pem: text }),
    ),
  ],
  [
    `POST ${answerPath('{id}')}`,
    'answerQuestion',
    `Answers a line with a \`question\` about the client's directories or images. Only a request with the header \`${portsHeader}\` gets such lines.`,
    done('The operation continues.'),
    body(objectOf({ value: {}, error: object }, [])),
  ],
];

const webhook: Row = [
  `POST ${webhookPath('{stack}')}`,
  'receiveWebhook',
  'Makes the controller poll the repository of a stack. Needs the header `X-Hub-Signature-256`, `X-Gitea-Signature` or `X-Gitlab-Token`, with the secret of `stackWebhook`. The body has at most 25 MiB.',
  {
    ...done('The controller polls.'),
    202: { description: 'Too many large bodies: this one was not read. The next poll finds the push.' },
  },
];

/** Expands the rows of a table into OpenAPI routes, with the parameters in their paths and the default error. */
function routesOf(tag: string, rows: readonly Row[], common: Partial<Route> = {}): [string, Route][] {
  return rows.map(([route, operationId, description, responses, more]) => {
    const inPath = [...route.matchAll(/\{(\w+)\}/g)].map(
      ([, name = '']): Parameter => ({ name, in: 'path', required: true, description: `The ${name}.`, schema: text }),
    );
    const parameters = [...inPath, ...(more?.parameters ?? [])];
    return [
      route,
      {
        operationId,
        tags: [tag],
        description,
        ...common,
        ...more,
        parameters,
        responses: { ...responses, default: failure },
      },
    ];
  });
}

/** By `METHOD PATH`. */
export const otherRoutes: readonly [string, Route][] = [
  ...routesOf('Changes', [changes]),
  ...routesOf('Logins', logins, { security: [] }),
  ...routesOf('Logins', account),
  ...routesOf('Clients', clients),
  ...routesOf('Agents', agents),
  ...routesOf('Webhooks', [webhook], { security: [] }),
  ...routesOf('Documentation', about, { security: [] }),
];

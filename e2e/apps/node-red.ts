// Node-RED with a WebSocket client. A note is a comment in a flow, which serves its own file and keeps sending it.
// So a write restarts no node that the visitor uses.
import { account, type App, notesIn } from './app.ts';
import { type Browser, extract } from './browser.ts';

const page = '/notes';
const webSocket = '/ws/notes';

function flowWith(notes: readonly string[]): object[] {
  const readFlows = { type: 'file in', filename: '/data/flows.json', filenameType: 'str', format: 'utf8' };
  const nodes = [
    { id: 'request', type: 'http in', method: 'get', url: page, wires: [['page']] },
    { id: 'page', ...readFlows, wires: [['response']] },
    { id: 'response', type: 'http response', wires: [] },
    { id: 'timer', type: 'inject', repeat: '0.25', payloadType: 'date', wires: [['message']] },
    { id: 'message', ...readFlows, wires: [['send']] },
    { id: 'send', type: 'websocket out', server: 'listener', wires: [] },
    ...notes.map((note) => ({ id: note, type: 'comment', name: note, wires: [] })),
  ];
  return [
    { id: 'tab', type: 'tab', label: 'Notes' },
    { id: 'listener', type: 'websocket-listener', path: webSocket, wholemsg: 'false' },
    ...nodes.map((node) => ({ ...node, z: 'tab', x: 100, y: 100 })),
  ];
}

/** Logs in as the editor does, and returns the flags of curl that send the token. */
async function fetchToken(browser: Browser): Promise<string[]> {
  const response = await browser.submit('/auth/token', {
    client_id: 'node-red-editor',
    grant_type: 'password',
    scope: '*',
    username: account.user,
    password: account.password,
  });
  return ['--header', `Authorization: Bearer ${extract(response, /"access_token":"([^"]+)"/)}`];
}

/** Deploys as "Modified Nodes" in the editor does. */
async function deployFlow(browser: Browser, token: string[], notes: readonly string[]): Promise<void> {
  await browser.post('/flows', flowWith(notes), ...token, '--header', 'Node-RED-Deployment-Type: nodes');
}

export const nodeRed: App = {
  name: 'node-red',
  // For the bind mount of settings.js, which turns the login on.
  deployFlags: ['--allow-host-access'],
  update: { service: 'node-red', image: 'nodered/node-red:5.0.7' },
  page: [page],
  webSocket,

  async setUp(browser) {
    await deployFlow(browser, await fetchToken(browser), []);
  },

  async logIn(browser) {
    const token = await fetchToken(browser);

    return {
      async write(note) {
        const notes = notesIn(await browser.open('/flows', ...token));
        await deployFlow(browser, token, [...notes, note]);
      },
      version: async () => extract(await browser.open('/settings', ...token), /"version":"([^"]+)"/),
    };
  },
};

// node websocket-client.ts URL ADDRESS CA_FILE: stays connected to a WebSocket at ADDRESS, as an open page does.
// Prints `open` and `close` for each connection, and `message` with the text of each message, each on one line.
import { readFileSync } from 'node:fs';
import { WebSocket } from 'ws';

const [url = '', address = '', caFile = ''] = process.argv.slice(2);
const retryMs = 250;

function connect(): void {
  const { host, pathname } = new URL(url);
  const options = { headers: { host }, servername: host, ca: readFileSync(caFile), handshakeTimeout: 10_000 };
  const socket = new WebSocket(`wss://${address}${pathname}`, options);

  socket.once('open', () => {
    console.log('open');
    // Only a write shows that a machine has rebooted without closing the connection.
    const pings = setInterval(() => socket.ping(), 1000);
    socket.once('close', () => {
      clearInterval(pings);
      console.log('close');
    });
  });
  socket.on('message', (data: Buffer) => console.log(`message ${JSON.stringify(data.toString())}`));
  // `close` follows each error.
  socket.on('error', () => undefined);
  socket.once('close', () => setTimeout(connect, retryMs));
}

connect();

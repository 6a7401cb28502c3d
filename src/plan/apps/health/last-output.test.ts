import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lastOutputLine } from './last-output.ts';

test('an app that prints the same lines at each restart has them once in its last output', () => {
  assert.equal(lastOutputLine('starting\nno password\n'.repeat(3)), 'starting | no password');
});

test('the stack frames of Node.js, Python and Java are left out', () => {
  const node = `Error: Cannot find module 'left-padd'
    at Module._compile (node:internal/modules/cjs/loader:1830:14)
    at Module.load (node:internal/modules/cjs/loader:1553:32) {
  code: 'MODULE_NOT_FOUND'
}

Node.js v26.15.1
`;
  assert.equal(lastOutputLine(node), "Error: Cannot find module 'left-padd' | code: 'MODULE_NOT_FOUND'");
  const python = 'Traceback:\n  File "/app/a.py", line 1, in <module>\n    env["A"]\n    ~~~^^^^^\nKeyError: A\n';
  assert.equal(lastOutputLine(python), 'Traceback: | KeyError: A');
  const java = 'java.io.IOException: no disk\n\tat shop.Main.main(Main.java:3)\n\t... 12 more\n';
  assert.equal(lastOutputLine(java), 'java.io.IOException: no disk');
});

test('the cause in an error of Vite is not displaced by the excerpt of the source', () => {
  const vite = `error during build:
  Build failed with 1 error:

  [UNRESOLVED_IMPORT] Could not resolve './checkout.css' in src/main.tsx
     ╭─[ src/main.tsx:1:8 ]
     │
   1 │ import "./checkout.css";
     │        ────────┬───────
     │                ╰───────── Module not found.
     │
     │ Help: 'src/main.tsx' is imported by the following path:
     │         - src/main.tsx
     │         - index.html
  ───╯

      at async CAC.<anonymous> (file:///app/node_modules/vite/dist/node/cli.js:1045:3) {
    errors: [Getter/Setter]
  }`;
  assert.equal(
    lastOutputLine(vite),
    "error during build: | Build failed with 1 error: | [UNRESOLVED_IMPORT] Could not resolve './checkout.css' in src/main.tsx",
  );
});

test('an output of nothing but stack frames is kept', () => {
  assert.equal(lastOutputLine('\tat shop.Main.main(Main.java:3)\n'), 'at shop.Main.main(Main.java:3)');
});

test('the last error is kept, even if many or long lines follow it', () => {
  assert.equal(lastOutputLine('Error: old\nTypeError: new\n1\n2\n3\n4\n5'), 'TypeError: new | … | 1 | 2 | 3 | 4 | 5');
  const line = lastOutputLine(`FATAL: no password\n${'x'.repeat(900)}`);
  assert.match(line, /^FATAL: no password \| … \| x+$/);
  assert.equal(line.length, 800);
});

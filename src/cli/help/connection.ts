// The global options that say which cluster a command uses. Few users need them, so `explain connection` lists them
// instead of `--help`.
import { programName } from '#model/core/command-table.ts';

export const connectionOptions = [
  ['--endpoints <urls>', 'store endpoints, separated by commas (PHOTONCLOUD_ENDPOINTS)'],
  ['--cluster <id>', 'cluster id (PHOTONCLOUD_CLUSTER)'],
  ['--ca-file <file>', 'CA certificate of the store or the API (PHOTONCLOUD_CA_FILE)'],
  ['--cert-file <file>', 'client certificate (PHOTONCLOUD_CERT_FILE)'],
  ['--key-file <file>', 'key of the client certificate (PHOTONCLOUD_KEY_FILE)'],
  ['--username <name>', 'user of the store (PHOTONCLOUD_USERNAME)'],
  ['--password-file <file>', 'file with its password (PHOTONCLOUD_PASSWORD_FILE)'],
  ['--config <file>', 'configuration file (PHOTONCLOUD_CONFIG)'],
  ['--timeout <duration>', 'timeout for each response (PHOTONCLOUD_TIMEOUT; default 10s)'],
] as const;

export const connectionHelp = `On the first machine of a cluster, root needs no login. Elsewhere, log in once:
  ${programName} login https://10.0.0.1:8443 --user anna

A CI pipeline sets these environment variables instead:
  PHOTONCLOUD_URL      address of a controller, such as https://10.0.0.1:8443
  PHOTONCLOUD_TOKEN    the token that \`user token create\` prints
  PHOTONCLOUD_CA_FILE  file with the certificate that \`cluster cert root\`
                       prints; or set PHOTONCLOUD_CA_FINGERPRINT

Without either, commands connect to the store directly, with the settings in
~/.config/photoncloud/config.toml or /etc/photoncloud/config.toml. These
options, which every command takes, and their environment variables override
that file:
${connectionOptions.map(([flags, text]) => `  ${flags}\n      ${text}\n`).join('')}`;

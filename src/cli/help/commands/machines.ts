// Help of the commands that install PhotonCloud, and add, maintain and remove machines.
import type { CommandTexts } from './text.ts';

const waiting = { machine: 'id of the machine, from `node list --pending`' };

const pool = { name: 'name of the pool' };
const poolDisks = { ...pool, disks: 'empty disks or partitions, such as /dev/sdb' };

export const machineTexts: CommandTexts = {
  install: {
    summary: 'make this machine a new cluster, or restore one',
    text: 'Make this machine a cluster of one node under systemd, or repair its installation. Run it as root. To add further machines, use `node add`. With --restore, it asks for the access key id and the secret key of S3, and for the recovery key, or reads them from stdin, one on each line. If other machines still run, continue with `cluster reconnect`.',
    examples: {
      'Create a cluster': 'install',
      'Create a hardened cluster, or harden this machine': 'install --hardened',
      'Only check the machine': 'install --dry-run',
      'Create a cluster that spans several sites': 'install --network wireguard',
      'Write a request, so that your own PKI signs the CA': 'install --ca-csr ca.csr',
      'Create the cluster with its answer': 'install --signed-ca cluster-ca.crt company-root.crt',
      'Replace the first machine, while others still run': 'install --restore https://s3.example.com/backups',
      'Restore a cluster that has lost all machines':
        'install --restore https://s3.example.com/backups --machines-are-off',
    },
    guides: ['firewall', 'sites', 'certificates', 'disaster-recovery'],
  },
  'node uninstall': {
    summary: 'remove PhotonCloud from this machine',
    text: 'Stop PhotonCloud on this machine, and remove its units, firewall rules and containers. Volumes and settings stay, unless you add --purge.',
    examples: { 'Stop it, and keep the data': 'node uninstall', 'Also delete all data': 'node uninstall --purge' },
    guides: ['add-machines'],
  },
  'cluster upgrade': {
    summary: 'upgrade PhotonCloud on all machines',
    text: 'Install a release of PhotonCloud on all machines over SSH, one machine at a time. No app restarts.',
    examples: {
      'Install a new release': 'cluster upgrade ./photoncloud_2.1.0_amd64.deb',
      'Roll back to the previous one': 'cluster upgrade --rollback',
    },
    guides: ['upgrade'],
  },
  node: { summary: 'add, drain, reboot and remove machines', text: 'A node is a machine of the cluster.' },
  'node list': {
    summary: 'list the nodes',
    examples: { 'List the nodes': 'node list', 'List the machines that ask to join': 'node list --pending' },
  },
  'node add': {
    summary: 'add machines to the cluster over SSH',
    text: 'Install PhotonCloud on machines over SSH, and join them to the cluster. Run it on a node. Without SSH, use `node token create`.\nIf your SSH key is on your laptop, log in to the node with `ssh -A`. sudo hides the forwarded key, unless you add --preserve-env=SSH_AUTH_SOCK.',
    args: { hosts: 'the machines, each as [USER@]HOST; the user is root, or may use sudo' },
    examples: {
      'Add two servers': 'node add root@10.0.0.2 root@10.0.0.3',
      'Add one that serves domains too': 'node add root@10.0.0.4 --roles ingress',
    },
    guides: ['add-machines'],
  },
  'node token': { summary: 'let machines join with a token, without SSH', guides: ['add-machines'] },
  'node token create': {
    summary: 'create a join token, and print the command that uses it',
    text: 'Create a join token, and print the command to run on the new machine. Install the package of PhotonCloud there first.',
    examples: {
      'Let one machine join': 'node token create',
      'Replace a broken machine': 'node token create --node node-3 --replace',
    },
  },
  'node token list': {
    summary: 'list the join tokens, without their secrets',
    examples: { 'List them': 'node token list' },
  },
  'node token revoke': {
    summary: 'revoke a token, so that no more machines can join with it',
    args: { token: 'id of the token, from `node token list`' },
    examples: { 'Revoke a leaked token': 'node token revoke 3f9a1c0e' },
  },
  'node join': {
    summary: 'join this machine to a cluster',
    text: 'Join this machine to a cluster. Run it as root, as `node token create` prints it.',
    args: { arguments: 'the arguments of `photoncloud-agent join`' },
    examples: { 'List its options': 'node join --help' },
    guides: ['add-machines'],
  },
  'node approve': {
    summary: 'approve a machine that asks to join without a token',
    args: waiting,
    examples: { 'Let it join': 'node approve 96116249f2dcf4740e1fefe484187a09' },
    guides: ['add-machines'],
  },
  'node reject': {
    summary: 'reject a machine that asks to join',
    args: waiting,
    examples: { 'Reject an unknown machine': 'node reject 96116249f2dcf4740e1fefe484187a09' },
  },
  'node label': {
    summary: 'set or remove labels of a node',
    text: 'Set or remove labels of a node. `explain placement` shows how a service chooses nodes by them.',
    args: { labels: 'NAME=VALUE sets a label, and NAME- removes it' },
    examples: { 'Set one label, and remove another': 'node label node-2 disk=ssd zone-' },
    guides: ['scaling'],
  },
  'node cordon': {
    summary: 'keep new instances off a node; running ones stay',
    examples: { 'Place nothing more on a node': 'node cordon node-2' },
    guides: ['drain'],
  },
  'node drain': {
    summary: 'move all instances off a node, for maintenance',
    text: 'Move the instances of a node to other nodes, with their data. After the maintenance, run `node uncordon`.',
    examples: { 'Empty a node, and wait for that': 'node drain node-2 --wait' },
    guides: ['drain'],
  },
  'node uncordon': {
    summary: 'use a node again after a cordon or a drain',
    text: 'Let a node take new instances again. Running instances move to it only with `cluster rebalance`.',
    examples: { 'End the maintenance': 'node uncordon node-2' },
    guides: ['drain'],
  },
  'node reboot': {
    summary: 'reboot machines, one after another',
    text: 'Drain, reboot and uncordon machines, one after another. Data stays on its machine, so the command lists the services that are down meanwhile, and asks.',
    args: { nodes: 'ids of the nodes' },
    examples: {
      'Reboot one machine': 'node reboot node-2',
      'Reboot those that have a new kernel': 'node reboot --all --if-required',
    },
    guides: ['drain'],
  },
  'node update-os': {
    summary: 'update the operating system of machines, one after another',
    text: 'Each machine runs the updater that its node-agent.toml names under [os_update]: apt or RAUC. It is drained only if it has updates, and reboots only if they need that. The run stops at the first failure.',
    args: { nodes: 'ids of the nodes' },
    examples: {
      'Update all machines': 'node update-os --all',
    },
    guides: ['os-updates'],
  },
  'cluster maintenance': {
    summary: 'update the machines automatically, in a maintenance window',
    guides: ['os-updates'],
  },
  'cluster maintenance set': {
    summary: 'set when the machines install their updates',
    text: 'In each window, the machines whose node-agent.toml names the updater apt install the updates of their operating system and of PhotonCloud, one after another. A machine reboots if its updates need that, and apps that cannot move are down meanwhile. An option that you omit keeps its value.',
    args: { schedule: 'when a window opens: five cron fields, or a name such as @weekly' },
    examples: { 'Update each Sunday from 04:00': 'cluster maintenance set "0 4 * * 0" --time-zone Europe/Berlin' },
  },
  'cluster maintenance show': {
    summary: 'show the window, and the result of the last one',
    examples: { 'Check the last updates': 'cluster maintenance show' },
  },
  'cluster maintenance unset': {
    summary: 'stop updating the machines automatically',
    examples: { 'Remove the window': 'cluster maintenance unset' },
  },
  'node resume': {
    summary: 'let a suspended node write to the store again',
    examples: { 'Resume a node that you have checked': 'node resume node-2' },
    guides: ['store'],
  },
  'node pool': {
    summary: "join this machine's disks into a pool for volumes",
    text: 'A pool joins disks by mergerfs. These commands run as root on the machine that has the disks, and use neither the API nor the store.',
    guides: ['volumes'],
  },
  'node pool create': {
    summary: 'format empty disks, and join them into a pool',
    text: 'Format the disks with ext4, mount their union at /mnt/photoncloud/NAME, and restart the agent, which then offers the pool to volumes. If one disk has data or is in use, no disk is changed. After an interruption, run the same command again.\nWith --encrypt, it prints a recovery passphrase once.',
    args: poolDisks,
    examples: {
      'Join two disks': 'node pool create bulk /dev/sdb /dev/sdc',
      'Encrypt them too': 'node pool create bulk /dev/sdb /dev/sdc --encrypt',
    },
    guides: ['volumes'],
  },
  'node pool add': {
    summary: 'format empty disks, and add them to a pool',
    text: 'Add disks to a pool while its apps run. For an encrypted pool, the command asks for the recovery passphrase, or reads it from standard input.',
    args: poolDisks,
    examples: { 'Add space': 'node pool add bulk /dev/sdd' },
    guides: ['volumes'],
  },
  'node pool import': {
    summary: 'take over an existing pool, with its files',
    text: 'Mount a pool that this machine has no record of, as after a new installation of the system. Name one of its disks: the command finds the others, and formats none. For an encrypted pool, it asks for the recovery passphrase, or reads it from standard input.',
    args: { name: 'name of the pool, as its volumes know it', disk: 'one of its disks, such as /dev/sdb' },
    examples: { 'Use the disks again after a new installation': 'node pool import bulk /dev/sdb' },
    guides: ['volumes'],
  },
  'node pool list': {
    summary: "list the disks of this machine's pools",
    examples: { 'See which disk is missing': 'node pool list' },
  },
  'node pool mount': {
    summary: 'mount a pool, or show what prevents that',
    text: 'A pool is mounted automatically once all its disks are there. This command names the missing ones. If the TPM does not unlock a disk, it asks for the recovery passphrase, or reads it from standard input, and enrolls the disk in the TPM again.',
    args: pool,
    examples: { 'Unlock a pool after a change of the firmware': 'node pool mount bulk' },
    guides: ['volumes'],
  },
  'node pool remove-missing': {
    summary: 'let a pool continue without its lost disks',
    text: 'Remove the missing disks from a pool permanently. Apps then start without the files that were on them. If all disks are missing, the pool is deleted.',
    args: pool,
    examples: { 'Continue without a broken disk': 'node pool remove-missing bulk' },
    guides: ['volumes'],
  },
  'node leave': {
    summary: 'drain a running machine, and remove it',
    text: 'Move the instances of a node to other nodes, with their volumes. A service with a volume runs during the copy, and stops briefly at its end. Then revoke the certificates of the node, and delete it. Unused volumes and outdated copies stay on the machine, and the command names them. To move bind mounts too, first run `node drain NODE --with-paths --wait`. Afterwards, run `node uninstall` on the machine.',
    examples: { 'Remove a server from the cluster': 'node leave node-3' },
    guides: ['add-machines'],
  },
  'node delete': {
    summary: 'delete a node, and revoke its certificates',
    text: 'Revoke the certificates of a node, and delete it. For a machine that still runs, use `node leave`. For a dead machine of the control plane, use `node replace`.',
    examples: { 'Remove a machine that is lost': 'node delete node-3' },
    guides: ['add-machines'],
  },
  'node replace': {
    summary: 'remove a dead machine, and add a new one in its place',
    text: 'Remove a dead machine from the control plane and the cluster, and revoke its certificates. A new machine gets its node id, roles and labels over SSH, and its place in the control plane. The command refuses a machine that is alive. If it is interrupted, run it again.',
    args: { node: 'id or address of the dead node' },
    examples: {
      'Replace a dead machine': 'node replace node-3 root@10.0.0.4',
      'Only remove it': 'node replace node-3',
    },
    guides: ['add-machines'],
  },
  'cluster rebalance': {
    summary: 'spread running instances over new nodes',
    text: 'Move instances to nodes that have joined or returned, one instance of a service at a time.',
    examples: { 'Show what would move': 'cluster rebalance --dry-run', 'Move it': 'cluster rebalance --wait' },
    guides: ['drain'],
  },
  'cluster control-plane': {
    summary: 'make the cluster itself highly available',
    text: 'Run etcd and a controller on three or five machines, so that the cluster survives the loss of one. `explain high-availability` lists the other steps.',
    guides: ['control-plane', 'high-availability'],
  },
  'cluster control-plane add': {
    summary: 'add nodes to the control plane',
    text: 'Add nodes to the control plane over SSH, as ingress nodes. The first time, this moves the embedded store to etcd.',
    examples: { 'Grow from one machine to three': 'cluster control-plane add 10.0.0.2 10.0.0.3' },
  },
  'cluster control-plane list': {
    summary: 'list its machines, and the single points of failure',
    text: 'List the machines of the control plane, and what would not survive the loss of one machine.',
    examples: { 'Check the control plane': 'cluster control-plane list' },
  },
  'cluster control-plane delete': {
    summary: 'delete a member of the control plane; it stays a node',
    text: "Remove a machine from the control plane, and delete the CA's keys there. It stays a node.",
    examples: { 'Delete a member': 'cluster control-plane delete 10.0.0.1' },
  },
  'cluster control-plane sync': {
    summary: 'give all members the current CA and certificates',
    examples: { 'Run it after `cluster cert rotate-ca`': 'cluster control-plane sync' },
  },
  'cluster dev': {
    summary: 'run a local cluster for trying things out',
    text: 'Run a store, a controller and an agent on this Linux machine, until you interrupt the command.',
    examples: { 'Keep its data in a directory of your choice': 'cluster dev --dir /tmp/photoncloud' },
  },
  'cluster init': {
    summary: 'create a cluster by hand, without `install`',
    text: 'Create a cluster in a store that you run yourself: its record, its CA, and the certificates and access rights of the store. Most users need `install` instead.',
    examples: {
      'Create a cluster in your own etcd':
        'cluster init --endpoints https://10.0.0.1:2379 --cluster prod --environment prod',
    },
    guides: ['install-by-hand'],
  },
};

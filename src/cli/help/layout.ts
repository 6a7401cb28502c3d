// The groups in which help and reference list commands: the daily ones first.

/** By the words of the parent, then by heading: the names of its subcommands. Other parents have a single list. */
export const layouts: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '': {
    'Daily work': 'stack status get logs why exec scale rollout env domain',
    'Apps and their data': 'app secret job cp volume backup db',
    Troubleshooting: 'top problems events activity doctor explain',
    'Machines and users': 'install login node cluster network user',
    'Manifests and records': 'apply describe edit delete',
  },
  stack: {
    'Deploy and run': 'deploy list status pull redeploy clone stop start delete',
    'Work with its files': 'diff edit export generate convert hand-back',
    'With `stack deploy --from`': 'webhook previews pause resume approve disconnect',
  },
  cluster: {
    Operate: 'dashboard upgrade maintenance rebalance control-plane alert log-forwarding',
    'Images and host access': 'registry image grant',
    'Back up and restore': 'backup recovery-key check-recovery-key reconnect confirm-restore',
    'Keys and certificates': 'seal unseal cert',
    Advanced: 'store init dev',
  },
  user: {
    Users: 'invite list set-roles disable delete audit',
    Credentials: 'token session passkey',
    'Your login and shell': 'whoami can-i context logout completion',
  },
  node: {
    'List and add': 'list add token join approve reject label',
    Maintain: 'drain cordon uncordon reboot update-os resume pool',
    Remove: 'leave delete replace uninstall',
  },
};

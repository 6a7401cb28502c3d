// The groups in which help and reference list commands: the daily ones first.

/** By the words of the parent, then by heading: the names of its subcommands. Other parents have a single list. */
export const layouts: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '': {
    'Daily work': 'stack status get logs why exec scale rollout env domain top dashboard explain',
    'More about apps': 'secret job run cp port-forward app catalog registry image grant',
    Data: 'volume backup db',
    'Monitoring and troubleshooting': 'problems events activity alert doctor debug log-forwarding',
    'Machines and the cluster': 'install node rebalance control-plane upgrade cluster uninstall',
    'Users and logins': 'login logout context user token audit auth session passkey',
    Networking: 'tls policy mesh network peer',
    'Manifests and records': 'apply diff describe edit delete watch put compose',
    Advanced: 'cert store init dev completion',
  },
  stack: {
    'Deploy and run': 'deploy list status logs pull restart stop start delete',
    'Change and roll back': 'history rollback diff edit export env set-env unset-env hand-back',
    'With `stack deploy --from`': 'webhook pause resume approve disconnect',
  },
  node: {
    'List and add': 'list add token join approve reject label',
    Maintain: 'drain cordon uncordon reboot update-os resume',
    Remove: 'leave delete',
  },
};

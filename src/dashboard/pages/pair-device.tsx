// Pairs a phone or a laptop with the WireGuard mesh, by a QR code or a file.
// Guarantees: the device's private key is created in this page, is in no request, and is dropped with the dialog.
import { useMutation } from '@tanstack/react-query';
import { useCurrentUser } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure } from '#dashboard/ui/layout.tsx';
import { QrCode } from '#dashboard/ui/qr-code.tsx';
import { saveFile } from '#dashboard/ui/values.ts';
import { commandLine } from '#model/core/advice.ts';
import { deviceConfiguration } from '#model/network/device-configuration.ts';

/** Creates a key pair, in WireGuard's encoding. Rejects in a browser without X25519. */
async function createKeys(): Promise<{ privateKey: string; publicKey: string }> {
  const pair = await crypto.subtle.generateKey('X25519', true, ['deriveBits']);
  const { d = '', x = '' } = await crypto.subtle.exportKey('jwk', pair.privateKey);
  const base64 = (base64url: string): string => `${base64url.replaceAll('-', '+').replaceAll('_', '/')}=`;
  return { privateKey: base64(d), publicKey: base64(x) };
}

/** Shows the action that adds a device for a user. */
export function PairDevice() {
  const caller = useCurrentUser().data?.name;
  const users = useOperation('listUsers', {}, { watch: [] });
  const owners = users.data?.flatMap(({ name, state }) => (state === 'disabled' ? [] : name)) ?? [];
  const ownName = owners.find((owner) => owner === caller);

  const { values, bind, reset } = useFields({ name: '', user: '' });
  const { name } = values;
  const user = values.user || ownName;
  const keys = useMutation({ gcTime: 0, mutationFn: createKeys });
  const lifetime = user ? `it ends if ${user} is disabled or invited again` : 'it stays until it is deleted';
  return (
    <Action
      label="Pair a device"
      title="Pair a device with the VPN"
      operation="addDevice"
      input={{ name, publicKey: keys.data?.publicKey ?? '', ...(user && { user }) }}
      isIncomplete={name === '' || !keys.data || users.isPending}
      changes={[
        { subject: 'device', action: 'create', notes: ['it reaches the routes of all apps, and this page', lifetime] },
      ]}
      command={commandLine('addDevice', { name: name || 'NAME', user })}
      onOpen={() => {
        reset();
        keys.mutate();
      }}
      onClose={keys.reset}
      showResult={(device) => keys.data && <Pairing device={device} privateKey={keys.data.privateKey} />}
    >
      <div className="fields">
        <TextField label="Name" hint="Such as anna-phone" required {...nameRule} {...bind('name')} />
        <SelectField
          label="Owner"
          options={ownName ? owners : [{ value: '', label: 'No user' }, ...owners]}
          {...bind('user')}
          value={user ?? ''}
        />
      </div>
      {keys.error && <Failure error={new Error('this browser cannot create a WireGuard key. Update it')} />}
    </Action>
  );
}

/** Shows the configuration of a new device. */
function Pairing({ device, privateKey }: { device: ResultOf<'addDevice'>; privateKey: string }) {
  const { dashboards, ingress, via } = device;
  const configuration = deviceConfiguration(device, privateKey);
  // Browsers would add `.txt` to the name of a text file.
  const download = (): void =>
    saveFile('photoncloud.conf', new Blob([configuration], { type: 'application/octet-stream' }));
  return (
    <>
      <p>Scan this code with the WireGuard app on {device.name}. It has the private key, and is shown only once.</p>
      <QrCode label="QR code for the WireGuard app" text={configuration} width={280} />
      <div className="row">
        <button type="button" onClick={download}>
          Download as a file
        </button>
      </div>
      <p className="muted">
        In the VPN, the dashboard is at {dashboards.join(', ')}.{' '}
        {ingress.length === 0
          ? 'No node serves routes yet.'
          : `The host names of your apps must resolve to ${ingress.join(', ')}.`}
      </p>
      <p className="muted">
        The device dials {via.endpoint}. If that machine is behind a router, forward this UDP port, and enter the public
        address as Endpoint in the app.
      </p>
    </>
  );
}

// The data of a stack: its volumes, the databases that its services have on servers, and its backups.
import { Link } from 'wouter';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Backups } from '#dashboard/pages/volumes/backups.tsx';
import { VolumeTable } from '#dashboard/pages/volumes/index.tsx';
import { Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { StackBackups } from './backups.tsx';
import { BackupSchedule } from './schedule.tsx';
import { type OfStack, useServiceRecords } from './stack.ts';

export default function Data({ record, stack, services }: OfStack) {
  const names = new Set(services.map(({ service }) => service));
  const records = useServiceRecords(stack).data ?? [];
  const attached = records.flatMap(({ databases = [], name }) => databases.map((use) => ({ ...use, service: name })));
  return (
    <>
      <Section title="Volumes">
        <VolumeTable services={names} />
      </Section>
      {attached.length > 0 && (
        <Section title="Databases" note="Each backup of the whole app has them">
          <Table
            label="databases"
            first={10}
            rows={attached}
            keyOf={({ env, service }) => `${service} ${env}`}
            columns={[
              { title: 'Server', cell: ({ server }) => <Link href={`/databases/${server}`}>{server}</Link> },
              { title: 'Service', cell: ({ service }) => <ServiceLinks names={[service]} /> },
              { title: 'Environment variable', kind: 'detail', cell: ({ env }) => <code>{env}</code> },
            ]}
          />
        </Section>
      )}
      {services.length > 0 && !record?.clone && <BackupSchedule stack={stack} />}
      <StackBackups stack={stack} />
      <Backups stack={stack} />
    </>
  );
}

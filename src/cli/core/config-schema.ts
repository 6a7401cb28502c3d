// The JSON Schema of ctl's configuration file. config-validator.ts is generated from it.
import { clusterSection, type ConfigSchema } from '#platform/config.ts';

const { required: _required, ...openSection } = clusterSection;
export const schema: ConfigSchema = {
  type: 'object',
  additionalProperties: false,
  properties: { cluster: { ...openSection, default: {} } },
};

// Converts the hooks of a service.
import { wordsOf } from './command-line.ts';
import { fieldsOf, isOn, itemsOf, textOf } from './file/part.ts';
import { type Rule, variablesOf } from './scope.ts';

export const postStart: Rule = (part, scope) => {
  const hooks = itemsOf(part).map((item) => {
    const keys = fieldsOf(item);
    const [user, directory] = [textOf(keys.get('user')), textOf(keys.get('working_dir'))];
    const env = variablesOf(keys.get('environment'), scope.project);
    return {
      command: wordsOf(keys.get('command') ?? item, 'post_start', scope),
      ...(user !== '' && { user }),
      ...(directory !== '' && { working_dir: directory }),
      ...(Object.keys(env).length > 0 && { env }),
      ...(isOn(keys.get('privileged')) && { privileged: true }),
    };
  });
  if (hooks.length === 0) return {};
  const why = 'each command runs in a container beside the app: they share the network and the volumes, but no other files';
  scope.report('note', part, 'post_start', why);
  return { run: { post_start: hooks } };
};

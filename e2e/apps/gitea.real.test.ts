import { gitea } from './gitea.ts';
import { testStory } from './story.ts';

testStory(gitea);

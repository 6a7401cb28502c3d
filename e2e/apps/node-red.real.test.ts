import { nodeRed } from './node-red.ts';
import { testStory } from './story.ts';

testStory(nodeRed);

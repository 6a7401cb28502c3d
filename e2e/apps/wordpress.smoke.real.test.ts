import { testStory } from './story.ts';
import { wordpress } from './wordpress.ts';

testStory(wordpress);

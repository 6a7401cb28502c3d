import { miniflux } from './miniflux.ts';
import { testStory } from './story.ts';

testStory(miniflux);

import { scenarioOn } from './testing/scenario.ts';

scenarioOn('debian-13');

import { scenarioOn } from './scenario.ts';

scenarioOn('debian-13');

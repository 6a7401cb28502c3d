import { scenarioOn } from './scenario.ts';

scenarioOn('debian-testing');

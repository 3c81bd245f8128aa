import { runSuite } from '../entities/suite.js'
import { ALLOWED } from './differences.js'
import { DEAD_BACKLOG, HOLDS, MOVES, TINY_BUDGETS } from './disturbances.js'
import { PROGRAM_KINDS } from './programs.js'
import { RECIPE_KINDS } from './recipes.js'

await runSuite({
  name: 'delays',
  limits: [],
  printedCounts: ['comparisons', 'messages'],
  requiredEvents: [
    ...[...HOLDS, ...MOVES, DEAD_BACKLOG].map((name) => `disturbance: ${name}`),
    ...Object.keys(TINY_BUDGETS).map((name) => `budget: ${name}`),
    ...[...PROGRAM_KINDS, ...RECIPE_KINDS, 'graph'].map((kind) => `scenario: ${kind}`),
    ...ALLOWED.map((name) => `allowed: ${name}`),
    ...['completed', 'failed', 'cancelled'].map((status) => `ended as ${status}`),
    ...['limit reached: pool', 'limit reached: pace', 'limit reached: solo', 'runs repaired'],
  ],
})

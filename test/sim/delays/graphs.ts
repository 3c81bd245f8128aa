/** Gives scripts to the random graphs of the simulation of workflows. */
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { randomGraph } from '../workflows/oracle.js'
import type { GraphScenario } from './scenario.js'
import { type Cue, JUST_LATE_MS, lateCue, type Message } from './script.js'

export function randomGraphScenario(random: SeededRandom): GraphScenario {
  let program = randomGraph(random)
  while (!program.some(({ type }) => type === 'signal')) program = randomGraph(random)
  const script = program.flatMap(({ type }, at): Cue[] => {
    if (type !== 'signal' || random.chance(0.2)) return []
    // A graph does not wait for a signal that no step needs, so even one that is sent in time may miss the run.
    const message: Message = { type: 'signal', name: `e${at}`, data: at, mayMissRun: true }
    return [
      random.chance(0.4)
        ? { at: { type: 'start' }, actions: [message] }
        : lateCue({ type: 'start' }, message, JUST_LATE_MS),
    ]
  })
  return { kind: 'graph', workflow: 'graph', program, script }
}

import { parseArgs } from 'node:util'
import { integer } from '../../../cli/input/arguments.js'
import type { Logger } from '../../../src/common/base/ports.js'
import { Disaster } from './disaster.js'

const usage = `usage: npm run sim -- recovery [--seeds COUNT] [--from SEED] [--verbose]
  Simulates the loss of a majority and its recovery, with crashes in between. Defaults: 20 seeds from 1.
  --verbose prints the logs of the nodes.`

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '20' },
    from: { type: 'string', default: '1' },
    verbose: { type: 'boolean' },
    help: { type: 'boolean' },
  },
})
console.log(values.help ? usage : await runSeeds())

async function runSeeds(): Promise<string> {
  const [from, count] = [values.from, values.seeds].map(integer({ min: 1, max: 2 ** 31 })) as [number, number]
  const logger: Logger = { log: (_, message, fields) => console.log(message, JSON.stringify(fields)) }
  const counts = new Map([['a failure', 0]])
  for (let seed = from; seed < from + count; seed++) {
    const disaster = new Disaster(seed, values.verbose ? logger : undefined)
    await disaster.run().catch((error: unknown) => {
      console.log(`${String(error)}\n  npm run sim -- recovery --seeds 1 --from ${seed} --verbose`)
      disaster.situations.add('a failure')
      process.exitCode = 1
    })
    for (const name of disaster.situations) counts.set(name, (counts.get(name) ?? 0) + 1)
  }
  return `${count} seeds: ${[...counts].map(([name, runs]) => `${runs} with ${name}`).join(', ')}`
}

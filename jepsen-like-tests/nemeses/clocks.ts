import { join } from 'node:path'
import { FakeClock, libfaketime } from '../faults/fake-clock.js'
import { pick } from '../runner/random.js'
import { chooseNodes, formatNodes, type NemesisTarget } from './targets.js'
import type { ClusterPlan, Nemesis } from './types.js'

const JUMP_SECONDS = [-3_600, -30, -1, 1, 30, 3_600]
const RATES = [0.5, 0.9, 1.1, 2]

async function jump(clock: FakeClock, random: () => number): Promise<string> {
  const seconds = pick(random, JUMP_SECONDS)
  await clock.jump(seconds)
  return `jumps by ${seconds} s`
}

async function rate(clock: FakeClock, random: () => number): Promise<string> {
  const factor = pick(random, RATES)
  await clock.rate(factor)
  return `runs ${factor} times as fast since its start`
}

/** The clocks of one cluster's nodes. */
class Clocks {
  readonly #clocks = new Map<number, FakeClock>()

  /** Runs once per cluster, even if several nemeses use it. */
  async prepare({ directory, nodes }: ClusterPlan): Promise<void> {
    if (this.#clocks.size > 0) return
    const library = (await libfaketime())!
    for (const { env, number } of nodes) {
      const clock = await FakeClock.create(join(directory, `clock-${number}`), library)
      this.#clocks.set(number, clock)
      const { LD_PRELOAD, ...rest } = clock.env
      Object.assign(env, rest, { LD_PRELOAD: [LD_PRELOAD, env.LD_PRELOAD].filter(Boolean).join(':') })
    }
  }

  nemesis(options: {
    name: string
    about: string
    target: NemesisTarget
    change: (clock: FakeClock, random: () => number) => Promise<string>
  }): Nemesis {
    return {
      name: options.name,
      about: options.about,
      family: 'clocks',
      whyUnsupported: async () =>
        (await libfaketime()) === null ? 'libfaketime is missing (package libfaketime)' : null,
      prepare: (plan) => this.prepare(plan),
      inject: async (context) => {
        const chosen = await chooseNodes(context, options.target)
        if (chosen === null) return null
        const changes: string[] = []
        for (const number of chosen) {
          changes.push(`${formatNodes([number])} ${await options.change(this.#clocks.get(number)!, context.random)}`)
        }
        return {
          description: `clocks: ${changes.join('; ')}`,
          heal: async () => {
            for (const number of chosen) await this.#clocks.get(number)!.heal()
          },
        }
      },
    }
  }
}

/** Clock skew nemeses. They change only wall clocks, because monotonic clocks do not jump on real machines. */
export function clockNemeses(): Nemesis[] {
  const clocks = new Clocks()
  return [
    clocks.nemesis({
      name: 'clock-jump-one',
      about: 'the wall clock of one node jumps by between a second and an hour, and later jumps back',
      target: 'one',
      change: jump,
    }),
    clocks.nemesis({
      name: 'clock-jump-all',
      about: 'the wall clocks of all nodes jump, each by a different time',
      target: 'all',
      change: jump,
    }),
    clocks.nemesis({
      name: 'clock-rate',
      about: 'the wall clock of one node runs at half to twice its speed',
      target: 'one',
      change: rate,
    }),
  ]
}

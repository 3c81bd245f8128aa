import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  type AcceptorState,
  handleAccept,
  type BootstrapConfig,
  bootstrapQuorum,
  INITIAL_ACCEPTOR_STATE,
  handlePrepare,
} from '../../src/common/base/acceptor.js'
import type { ClusterId, NodeId } from '../../src/common/base/ids.js'
import { type FoundingParts, found } from '../../src/server/founding.js'
import { SeededRandom } from '../../src/testing/simulator/world/random.js'
import { PROPERTY_MS_MAX, times } from '../support/property.js'

interface Node {
  readonly token: string
  readonly peerAddress: string
  readonly cluster: ClusterId | null
  readonly others: readonly string[]
  readonly initialMembers: readonly string[]
}

interface Life {
  isOver: boolean
}

/** A node without a cluster: its disk, and whoever tries to create a cluster on it. */
class Founder {
  readonly token: string
  acceptor: AcceptorState = INITIAL_ACCEPTOR_STATE
  birth: BootstrapConfig | null = null
  life: Life = { isOver: false }
  /** The present attempt; there is only one at a time. */
  trying: Promise<unknown> = Promise.resolve()
  readonly askedBy = new Set<string>()
  readonly join: readonly string[]

  constructor(token: string, join: readonly string[]) {
    this.token = token
    this.join = join
  }

  get self(): Node {
    const begun = this.acceptor.accepted?.document.tokens.map(({ token }) => token) ?? []
    return {
      token: this.token,
      peerAddress: this.token,
      cluster: this.birth?.cluster ?? null,
      others: this.birth === null ? [...this.join, ...this.askedBy, ...begun] : [],
      initialMembers: this.birth?.tokens.map(({ token }) => token) ?? [],
    }
  }

  update(next: (acceptor: AcceptorState) => AcceptorState): AcceptorState {
    if (this.birth !== null) throw new Error('it belongs to a cluster')
    this.acceptor = next(this.acceptor)
    return this.acceptor
  }
}

/** The network: calls arrive in any order, and requests and replies may be lost. */
class World {
  readonly #random: SeededRandom
  readonly #waiting: (() => void)[] = []
  readonly nodes: readonly Founder[]
  losses: number
  #clusters = 0

  constructor(seed: number, joins: readonly (readonly number[])[], losses: number) {
    this.#random = new SeededRandom(`founding ${seed}`)
    this.losses = losses
    this.nodes = joins.map((join, at) => new Founder(nameOf(at), join.map(nameOf)))
  }

  /** Somebody runs `init` on this node; if `isNew` is false, it only completes an earlier attempt. */
  try(node: Founder, isNew = true): Promise<string | null> {
    const tried = node.trying.catch(() => {}).then(() => this.#try(node, isNew))
    node.trying = tried
    return tried
  }

  async #try(node: Founder, isNew: boolean): Promise<string | null> {
    const { life } = node
    const call = <Answer>(address: string, action: (to: Founder) => Answer) => this.#call(life, address, action)
    const parts: FoundingParts<Node> = {
      self: () => node.self,
      identify: (address) => call(address, (to) => to.self),
      promise: (to, ballot) =>
        call(to.token, (asked) => {
          if (asked !== node) asked.askedBy.add(node.token)
          return asked.update((acceptor) => handlePrepare(acceptor, ballot))
        }),
      accept: (to, ballot, document) =>
        call(to.token, (asked) => asked.update((acceptor) => handleAccept(acceptor, ballot, document))),
      claim: (address) =>
        call(address, (to) => {
          node.birth ??= to.birth
        }),
      accepted: () => node.acceptor.accepted?.document ?? null,
      release: async () => void node.update((acceptor) => ({ ...acceptor, accepted: null })),
      draw: isNew ? (members) => this.#draw(members) : null,
      pause: () => this.#later(life),
    }
    const document = await found(parts)
    if (document !== null) node.birth ??= document
    return node.birth?.cluster ?? null
  }

  /** Runs everything that waits, in random order, until there is nothing left or `steps` is reached. */
  async run(steps = Number.POSITIVE_INFINITY): Promise<void> {
    for (let done = 0; done < steps; done++) {
      await new Promise(setImmediate)
      if (this.#waiting.length === 0) return
      const [next] = this.#waiting.splice(Math.floor(this.#random.next() * this.#waiting.length), 1)
      next!()
    }
  }

  /** The process ends, and a new one starts with what is on the disk. */
  restart(node: Founder): void {
    node.life.isOver = true
    node.life = { isOver: false }
    node.trying = Promise.resolve()
    node.askedBy.clear()
  }

  #draw(members: readonly Node[]): BootstrapConfig {
    const tokens = members.map(({ token }, at) => ({ node: (at + 1) as NodeId, token }))
    return { cluster: `cluster ${++this.#clusters}` as ClusterId, nodes: [], ranges: [], tokens }
  }

  async #call<Answer>(life: Life, address: string, action: (to: Founder) => Answer): Promise<Answer> {
    await this.#later(life)
    this.#maybeLose()
    const answer = action(this.nodes.find(({ token }) => token === address)!)
    await this.#later(life)
    this.#maybeLose()
    return answer
  }

  #maybeLose(): void {
    if (this.#random.next() < this.losses) throw new Error('lost')
  }

  /** Never resolves for a process that has ended. */
  #later(life: Life): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(() => {
        if (!life.isOver) resolve()
      })
    })
  }
}

const nameOf = (at: number): string => `node ${'abcde'[at]}`

/** The results of `init`; null: none, or an error. */
function said(world: World, nodes: readonly Founder[]): (string | null)[] {
  const answers: (string | null)[] = nodes.map(() => null)
  for (const [at, node] of nodes.entries()) {
    world.try(node).then(
      (cluster) => {
        answers[at] = cluster
      },
      () => {},
    )
  }
  return answers
}

const clustersOf = (nodes: readonly Founder[]) => new Set(nodes.flatMap(({ birth }) => birth?.cluster ?? []))

describe('init on several nodes at the same time, with messages in any order', () => {
  test(
    'makes one cluster, also if calls are lost and nodes die on the way; whoever was told of it was told the truth',
    async () => {
      const plan = fc.record({
        seed: fc.nat(),
        nodes: fc.integer({ min: 1, max: 5 }),
        told: fc.array(fc.nat(4), { minLength: 1, maxLength: 4 }),
        losses: fc.constantFrom(0, 0, 0.05, 0.2),
        dies: fc.option(fc.record({ node: fc.nat(4), after: fc.nat(60) })),
      })
      await fc.assert(
        fc.asyncProperty(plan, async ({ seed, nodes, told, losses, dies }) => {
          const all = Array.from({ length: nodes }, (_, at) => at)
          const world = new World(
            seed,
            all.map((own) => all.filter((each) => each !== own)),
            losses,
          )
          const answers = said(
            world,
            told.map((at) => world.nodes[at % nodes]!),
          )
          if (dies !== null) {
            await world.run(dies.after)
            world.restart(world.nodes[dies.node % nodes]!)
          }
          await world.run()
          world.losses = 0
          // Any node that takes part in an attempt completes it, and `init` may be repeated.
          for (const node of world.nodes) {
            world.try(node, false).catch(() => {})
            await world.run()
          }
          const again = said(world, world.nodes)
          await world.run()
          expect(clustersOf(world.nodes).size).toBe(1)
          const [cluster] = clustersOf(world.nodes)
          expect(again).toEqual(world.nodes.map(() => cluster))
          expect(new Set([cluster, ...answers])).toEqual(new Set(answers.includes(null) ? [cluster, null] : [cluster]))
        }),
        times(300, 1_301),
      )
    },
    PROPERTY_MS_MAX,
  )
})

test(
  'where the nodes were told different --join lists, no node is named by two clusters, each has a majority of its members, and nobody is left between',
  async () => {
    const plan = fc.record({
      seed: fc.nat(),
      joins: fc.array(fc.uniqueArray(fc.nat(3), { maxLength: 3 }), { minLength: 4, maxLength: 4 }),
      told: fc.array(fc.nat(3), { minLength: 1, maxLength: 4 }),
      losses: fc.constantFrom(0, 0, 0.1),
    })
    await fc.assert(
      fc.asyncProperty(plan, async ({ seed, joins, told, losses }) => {
        const world = new World(seed, joins, losses)
        const { nodes } = world
        const answers = said(
          world,
          told.map((at) => nodes[at]!),
        )
        await world.run()
        world.losses = 0
        for (let round = 0; round < 2; round++) {
          for (const node of nodes) {
            world.try(node, false).catch(() => {})
            await world.run()
          }
        }
        for (const cluster of new Set([...answers, ...clustersOf(nodes)])) {
          if (cluster === null) continue
          const born = nodes.filter(({ birth }) => birth?.cluster === cluster)
          expect(born.length).toBeGreaterThanOrEqual(bootstrapQuorum(born[0]!.birth!))
        }
        const made = new Map(nodes.flatMap(({ birth }) => (birth === null ? [] : [[birth.cluster, birth]])))
        const named = [...made.values()].flatMap(({ tokens }) => tokens.map(({ token }) => token))
        expect(named).toHaveLength(new Set(named).size)
        for (const { birth, acceptor } of nodes) expect(birth !== null || acceptor.accepted === null).toBe(true)
      }),
      times(300, 1_302),
    )
  },
  PROPERTY_MS_MAX,
)

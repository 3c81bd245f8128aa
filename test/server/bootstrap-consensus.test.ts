import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  type AcceptorState,
  type BootstrapConfig,
  bootstrapQuorum,
  handleAccept,
  handlePrepare,
  INITIAL_ACCEPTOR_STATE,
} from '../../src/common/base/acceptor.js'
import type { ClusterId, NodeId } from '../../src/common/base/ids.js'
import { agreeOnBootstrap, type BootstrapDeps } from '../../src/server/membership/bootstrap-consensus.js'
import { SeededRandom } from '../../src/testing/simulator/world/random.js'
import { PROPERTY_MS_MAX, times } from '../support/property.js'

interface Node {
  readonly token: string
  readonly peerAddress: string
  readonly cluster: ClusterId | null
  readonly others: readonly string[]
  readonly initialMembers: readonly string[]
}

interface Incarnation {
  hasCrashed: boolean
}

/** A model of a node during bootstrap. `acceptor` and `config` are durable; `World.restart` resets the rest. */
class ModelNode {
  readonly token: string
  acceptor: AcceptorState = INITIAL_ACCEPTOR_STATE
  config: BootstrapConfig | null = null
  incarnation: Incarnation = { hasCrashed: false }
  /** Serializes the node's bootstrap attempts. */
  queue: Promise<unknown> = Promise.resolve()
  readonly proposers = new Set<string>()
  readonly join: readonly string[]

  constructor(token: string, join: readonly string[]) {
    this.token = token
    this.join = join
  }

  get self(): Node {
    const acceptedMembers = this.acceptor.accepted?.document.tokens.map(({ token }) => token) ?? []
    return {
      token: this.token,
      peerAddress: this.token,
      cluster: this.config?.cluster ?? null,
      others: this.config === null ? [...this.join, ...this.proposers, ...acceptedMembers] : [],
      initialMembers: this.config?.tokens.map(({ token }) => token) ?? [],
    }
  }

  update(next: (acceptor: AcceptorState) => AcceptorState): AcceptorState {
    if (this.config !== null) throw new Error('it belongs to a cluster')
    this.acceptor = next(this.acceptor)
    return this.acceptor
  }
}

/** The network: calls arrive in any order, and requests and replies may be lost. */
class World {
  readonly #random: SeededRandom
  readonly #waiting: (() => void)[] = []
  readonly nodes: readonly ModelNode[]
  lossRate: number
  #clusters = 0

  constructor(seed: number, joins: readonly (readonly number[])[], lossRate: number) {
    this.#random = new SeededRandom(`founding ${seed}`)
    this.lossRate = lossRate
    this.nodes = joins.map((join, at) => new ModelNode(nameOf(at), join.map(nameOf)))
  }

  /** Runs `init` on a node. If `isNew` is false, only completes a bootstrap in progress. */
  init(node: ModelNode, isNew = true): Promise<string | null> {
    const attempt = node.queue.catch(() => {}).then(() => this.#bootstrap(node, isNew))
    node.queue = attempt
    return attempt
  }

  async #bootstrap(node: ModelNode, isNew: boolean): Promise<string | null> {
    const { incarnation } = node
    const call = <Answer>(address: string, action: (to: ModelNode) => Answer) =>
      this.#call(incarnation, address, action)
    const deps: BootstrapDeps<Node> = {
      self: () => node.self,
      identify: (address) => call(address, (to) => to.self),
      prepare: (to, ballot) =>
        call(to.token, (target) => {
          if (target !== node) target.proposers.add(node.token)
          return target.update((acceptor) => handlePrepare(acceptor, ballot))
        }),
      accept: (to, ballot, document) =>
        call(to.token, (target) => target.update((acceptor) => handleAccept(acceptor, ballot, document))),
      joinThrough: (address) =>
        call(address, (to) => {
          node.config ??= to.config
        }),
      accepted: () => node.acceptor.accepted?.document ?? null,
      discardAccepted: async () => void node.update((acceptor) => ({ ...acceptor, accepted: null })),
      createConfig: isNew ? (members) => this.#createConfig(members) : null,
      backOff: () => this.#later(incarnation),
    }
    const document = await agreeOnBootstrap(deps)
    if (document !== null) node.config ??= document
    return node.config?.cluster ?? null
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
  restart(node: ModelNode): void {
    node.incarnation.hasCrashed = true
    node.incarnation = { hasCrashed: false }
    node.queue = Promise.resolve()
    node.proposers.clear()
  }

  #createConfig(members: readonly Node[]): BootstrapConfig {
    const tokens = members.map(({ token }, at) => ({ node: (at + 1) as NodeId, token }))
    return { cluster: `cluster ${++this.#clusters}` as ClusterId, nodes: [], ranges: [], replicationFactor: 3, tokens }
  }

  async #call<Answer>(incarnation: Incarnation, address: string, action: (to: ModelNode) => Answer): Promise<Answer> {
    await this.#later(incarnation)
    this.#maybeLose()
    const answer = action(this.nodes.find(({ token }) => token === address)!)
    await this.#later(incarnation)
    this.#maybeLose()
    return answer
  }

  #maybeLose(): void {
    if (this.#random.next() < this.lossRate) throw new Error('lost')
  }

  /** Never resolves for a process that has ended. */
  #later(incarnation: Incarnation): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(() => {
        if (!incarnation.hasCrashed) resolve()
      })
    })
  }
}

const nameOf = (at: number): string => `node ${'abcde'[at]}`

/** Starts `init` on the nodes. The returned array is filled with the cluster id of each call that succeeds. */
function startInits(world: World, nodes: readonly ModelNode[]): (string | null)[] {
  const answers: (string | null)[] = nodes.map(() => null)
  for (const [at, node] of nodes.entries()) {
    world.init(node).then(
      (cluster) => {
        answers[at] = cluster
      },
      () => {},
    )
  }
  return answers
}

const clustersOf = (nodes: readonly ModelNode[]) => new Set(nodes.flatMap(({ config }) => config?.cluster ?? []))

describe('init on several nodes at the same time, with messages in any order', () => {
  test(
    'creates exactly one cluster and reports only that one, despite lost messages and crashes',
    async () => {
      const plan = fc.record({
        seed: fc.nat(),
        nodes: fc.integer({ min: 1, max: 5 }),
        initiators: fc.array(fc.nat(4), { minLength: 1, maxLength: 4 }),
        lossRate: fc.constantFrom(0, 0, 0.05, 0.2),
        dies: fc.option(fc.record({ node: fc.nat(4), after: fc.nat(60) })),
      })
      await fc.assert(
        fc.property(plan, async ({ seed, nodes, initiators, lossRate, dies }) => {
          const all = Array.from({ length: nodes }, (_, at) => at)
          const world = new World(
            seed,
            all.map((own) => all.filter((each) => each !== own)),
            lossRate,
          )
          const answers = startInits(
            world,
            initiators.map((at) => world.nodes[at % nodes]!),
          )
          if (dies !== null) {
            await world.run(dies.after)
            world.restart(world.nodes[dies.node % nodes]!)
          }
          await world.run()
          world.lossRate = 0
          // Any node that takes part in an attempt completes it, and `init` may be repeated.
          for (const node of world.nodes) {
            world.init(node, false).catch(() => {})
            await world.run()
          }
          const again = startInits(world, world.nodes)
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
  'with different --join lists, no node is in two clusters, each cluster has a quorum, and no bootstrap is left unfinished',
  async () => {
    const plan = fc.record({
      seed: fc.nat(),
      joins: fc.array(fc.uniqueArray(fc.nat(3), { maxLength: 3 }), { minLength: 4, maxLength: 4 }),
      initiators: fc.array(fc.nat(3), { minLength: 1, maxLength: 4 }),
      lossRate: fc.constantFrom(0, 0, 0.1),
    })
    await fc.assert(
      fc.property(plan, async ({ seed, joins, initiators, lossRate }) => {
        const world = new World(seed, joins, lossRate)
        const { nodes } = world
        const answers = startInits(
          world,
          initiators.map((at) => nodes[at]!),
        )
        await world.run()
        world.lossRate = 0
        for (let round = 0; round < 2; round++) {
          for (const node of nodes) {
            world.init(node, false).catch(() => {})
            await world.run()
          }
        }
        for (const cluster of new Set([...answers, ...clustersOf(nodes)])) {
          if (cluster === null) continue
          const members = nodes.filter(({ config }) => config?.cluster === cluster)
          expect(members.length).toBeGreaterThanOrEqual(bootstrapQuorum(members[0]!.config!))
        }
        const configs = new Map(nodes.flatMap(({ config }) => (config === null ? [] : [[config.cluster, config]])))
        const named = [...configs.values()].flatMap(({ tokens }) => tokens.map(({ token }) => token))
        expect(named).toHaveLength(new Set(named).size)
        for (const { config, acceptor } of nodes) expect(config !== null || acceptor.accepted === null).toBe(true)
      }),
      times(300, 1_302),
    )
  },
  PROPERTY_MS_MAX,
)

// Runs the frameworks' own test suites, and what needs real timers or sockets, on one real cluster.
import { randomUUID } from 'node:crypto'
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import { deltaChannelHistoryTests, validate } from '@langchain/langgraph-checkpoint-validation'
import { Keyv } from 'keyv5'
import * as vitest from 'vitest'
import { cachePages } from '../../docs/snippets/adapters/keyv.js'
import { KeyvHoldfast } from '../../src/adapters/keyv.js'
import { HoldfastSaver } from '../../src/adapters/langgraph/index.js'
import { connect, type Holdfast, type TupleElement } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { noise } from './fixtures.js'
import { sessionSuite, startExpress, startFastify } from './session-suites.js'

const { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } = vitest
// LangGraph's suite expects these as globals.
Object.assign(globalThis, { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it })

let cluster: LocalCluster
let db: Holdfast

beforeAll(async () => {
  cluster = await startLocalCluster()
  // The adapters must not depend on the client's codec, and this one accepts nothing that they write.
  db = await connect({ endpoints: cluster.endpoints, codec: 'bytes', timeout: '60s' })
  await db.cluster.configure({ mergeRanges: false })
})
afterAll(async () => {
  await db.close()
  await cluster.stop()
})

async function split(...keys: readonly TupleElement[][]): Promise<void> {
  for (const key of keys) await db.cluster.split(key)
}

/** The suite makes up its threads and ids. This splits between each checkpoint and its parent as they are written. */
class SplittingSaver extends HoldfastSaver {
  readonly #prefix: string[]

  constructor(prefix: string[]) {
    super(db, { prefix })
    this.#prefix = prefix
  }

  override async put(...args: Parameters<HoldfastSaver['put']>) {
    const config = await super.put(...args)
    const { thread_id, checkpoint_ns, checkpoint_id } = config.configurable!
    if (args[0].configurable?.checkpoint_id === undefined) return config
    await split([...this.#prefix, 'checkpoints', thread_id, checkpoint_ns, checkpoint_id])
    return config
  }
}

describe('@langchain/langgraph-checkpoint-validation', () => {
  const initializer = {
    checkpointerName: 'holdfast/langgraph',
    createCheckpointer: () => new SplittingSaver(['langgraph', randomUUID()]),
  }
  validate(initializer)
  deltaChannelHistoryTests(initializer)

  it('ran on many ranges', async () => {
    expect((await db.cluster.ranges()).length).toBeGreaterThan(20)
  })
})

describe('@keyv/test-suite', () => {
  // The suite's keys include fizz, foo, foo1, foo2 and the digits.
  const head = (namespace: string, key: string) => ['keyv', 'heads', 'tuple', namespace, `${namespace}:${key}`]
  beforeAll(() => split(head('keyv', '2'), head('keyv', 'foo'), head('keyv', 'foo2'), head('keyv2', '2')))

  // The suite is for Keyv 5, but its types find the installed 6.
  keyvTestSuite(vitest, Keyv as never, () => new KeyvHoldfast(db))
  keyvIteratorTests(vitest, Keyv as never, () => new KeyvHoldfast(db))

  it('ran on ranges that divide its keys', async () => {
    await new Keyv({ store: new KeyvHoldfast(db) }).set('foo', 'bar')
    expect(await db.getEntry(head('keyv', 'foo'))).toBeDefined()
  })
})

describe('cache-manager', () => {
  it('renders a page of 2 MB once for all servers', async () => {
    const page = noise(1_500_000)
    const render = vi.fn(async () => page)
    await cachePages(db, render)('/about')
    expect((await cachePages(cluster.db, render)('/about')) === page).toBe(true)
    expect(render).toHaveBeenCalledOnce()
  })
})

describe('sessions', () => {
  beforeAll(() => split(['sessions', 'M'], ['sessions', 'g']))
  describe('express-session', () => sessionSuite(() => db, startExpress))
  describe('@fastify/session', () => sessionSuite(() => db, startFastify))
})

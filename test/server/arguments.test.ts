import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { HoldfastError } from '../../src/common/base/errors.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import * as client from '../../src/client/index.js'
import * as server from '../../src/server/index.js'
import { checkDomains } from '../../src/server/site.js'
import * as testing from '../../src/testing/index.js'
import { ModelCluster } from '../client/model-cluster.js'
import { List } from '../app/host/fixtures.js'

type Args = readonly unknown[]
type Call = (...args: never[]) => unknown

/**
 * A valid call of each function, from which invalid ones are derived. If a valid call would start something, the row
 * has arguments that are refused in the end.
 */
interface Row {
  readonly call: Call
  readonly args: Args
  /** Completes whatever the call has started. */
  readonly end?: (result: unknown) => Promise<unknown>
}

const NOWHERE = '/dev/null/nowhere'
/** No process listens there. */
const NOBODY = '127.0.0.1:1'
/** Values that callers without a compiler may pass. None is a possible file name. */
const ODD: readonly unknown[] = [
  undefined,
  null,
  -1,
  7,
  1.5,
  Number.NaN,
  7n,
  NOWHERE,
  true,
  {},
  [],
  [null],
  { odd: 1 },
  () => 1,
  Symbol('odd'),
]

const operation = { client: 1, key: 'a', op: 'put', value: 'x', status: 'ok', invoke: 1, complete: 2 }
const calls = { timeout: 1_000, signal: new AbortController().signal }
const faults = [
  { kind: 'partition', target: 1, shape: 'peers', at: 1, duration: '1s' },
  { kind: 'clock skew', target: 'leader', offset: '-1s', at: 1, duration: 1 },
  { kind: 'slow network', delay: 1, jitter: 1, loss: 0.1, at: 1, duration: 1 },
]
const simulated = testing.simulate({ seed: 1 })

const functions: Record<string, Row> = {
  connect: {
    call: client.connect,
    args: [{ endpoints: [NOBODY], timeout: 20, codec: 'json', signal: calls.signal }],
  },
  initCluster: {
    call: client.initCluster,
    args: [[NOBODY], { replicas: 3, splitAt: ['m'], timeout: 100 }],
  },
  startNode: {
    call: server.startNode,
    args: [
      {
        dataDirectory: NOWHERE,
        listen: '127.0.0.1:0',
        peerListen: '127.0.0.1:0',
        http: '127.0.0.1:0',
        advertise: NOBODY,
        peerAdvertise: NOBODY,
        join: [NOBODY],
        moved: false,
        insecure: false,
        walSegmentBytes: 4_194_304,
        logger: { debug() {}, info() {}, warn() {}, error() {} },
        fatal: () => {},
      },
    ],
  },
  forkNode: { call: server.forkNode, args: [{ dataDirectory: NOWHERE, name: 'copy' }] },
  restoreNode: {
    call: server.restoreNode,
    args: [{ location: NOWHERE, dataDirectory: NOWHERE, peers: [NOBODY], node: 1, name: 'copy', replicas: 1, at: 1 }],
  },
  rejoinNode: { call: server.rejoinNode, args: [{ dataDirectory: NOWHERE, from: { node: 1, join: NOBODY } }] },
  startLocalCluster: { call: startLocalCluster, args: [{ nodes: 99 }] },
  simulate: {
    call: testing.simulate,
    args: [{ seed: 1, nodes: 3, faults, faultDuration: 1, keepEvents: 1 }],
  },
  testEntity: { call: testing.testEntity, args: [Object.assign(Object.create(null), List), 'a'] },
  checkHistory: { call: testing.checkHistory, args: [[operation], { minSuccessful: 1, minBusyKeys: { keys: 1, ok: 1 } }] },
  validateHistory: { call: testing.validateHistory, args: [[operation], { minSuccessful: 1, minBusyKeys: { keys: 1, ok: 1 } }] },
  checkLinearizability: { call: testing.checkLinearizability, args: [[operation], { maxSteps: 10 }] },
  describeOperations: { call: testing.describeOperations, args: [[operation]] },
  formatOperation: { call: testing.formatOperation, args: [operation] },
  parseHistory: { call: testing.parseHistory, args: [testing.formatOperation(operation as testing.Operation)] },
  parseOperation: { call: testing.parseOperation, args: [testing.formatOperation(operation as testing.Operation), 1] },
}

/** Omitted options have their defaults, and with this default the call would take seconds. */
function startLocalCluster(options: object | undefined): unknown {
  const isDefault = options === undefined || (options?.constructor === Object && Object.keys(options).length === 0)
  return testing.startLocalCluster(isDefault ? { nodes: 0 } : options)
}

/** The functions of `db`: each call has its own cluster. */
function ofClient(name: keyof client.Holdfast | keyof client.ClusterApi, args: Args): Row {
  const cluster = new ModelCluster()
  const db = new HoldfastClient(cluster.core, 'msgpack')
  const call = (...given: never[]) =>
    name in db.cluster
      ? (db.cluster[name as keyof client.ClusterApi] as Call)(...given)
      : (db[name as keyof client.Holdfast] as Call)(...given)
  return {
    call,
    args,
    end: async (result) =>
      cluster.run(
        name === 'scan' || name === 'watch'
          ? takeAll(result as AsyncIterable<unknown>)
          : (result as Promise<unknown>),
      ),
  }
}

async function takeAll(entries: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of entries);
}

const read = { ...calls, consistency: 'linearizable', raw: false }
const methods: Record<string, () => Row> = {
  put: () => ofClient('put', ['a', 1, { ...calls, codec: 'json', ifVersion: 0, ifAbsent: true, returnCurrent: true }]),
  get: () => ofClient('get', ['a', read]),
  getEntry: () => ofClient('getEntry', ['a', read]),
  getMany: () => ofClient('getMany', [['a', ['b', 1]], read]),
  increment: () => ofClient('increment', ['n', 2, { ...calls, codec: 'json' }]),
  delete: () => ofClient('delete', ['a', { ...calls, ifVersion: 0 }]),
  watch: () => ofClient('watch', [{ ...calls, prefix: 'a', from: 'no token', batch: { maxSize: 1 }, coalesce: true }]),
  scan: () =>
    ofClient('scan', [{ ...read, start: 'a', end: 'b', limit: 3, reverse: false, keysOnly: true, keyType: 'raw' }]),
  batch: () =>
    ofClient('batch', [
      [{ put: 'a', value: 1 }, { delete: 'b' }, { check: 'c', ifAbsent: true }],
      { ...calls, codec: 'json' },
    ]),
  split: () => ofClient('split', ['m', calls]),
  transferLeader: () => ofClient('transferLeader', [{ range: 2, to: 2 }, calls]),
  placement: () => ofClient('placement', [{ ...calls, dryRun: true }]),
  explain: () => ofClient('explain', [2, calls]),
  configure: () => ofClient('configure', [{ replicas: 3, deadAfter: 10_000, paused: false }, calls]),
  drain: () => ofClient('drain', [2, calls]),
  decommission: () => ofClient('decommission', [2, calls]),
  recommission: () => ofClient('recommission', [2, calls]),
  planRecovery: () => ofClient('planRecovery', [calls]),
  recover: () => ofClient('recover', [{ lost: [2, 3] }, calls]),
  recoveries: () => ofClient('recoveries', [calls]),
  ranges: () => ofClient('ranges', [calls]),
  status: () => ofClient('status', [calls]),
  close: () => ofClient('close', []),
}

const inSimulation: Record<string, Row> = {
  run: { call: simulated.run.bind(simulated), args: [async () => 1, { timeout: 10_000 }] },
  verify: { call: simulated.verify.bind(simulated), args: [{ timeout: 10_000 }] },
  crash: { call: simulated.crash.bind(simulated), args: [1] },
  restart: { call: simulated.restart.bind(simulated), args: [1] },
  pause: { call: simulated.pause.bind(simulated), args: [1] },
  resume: { call: simulated.resume.bind(simulated), args: [1] },
  partition: { call: simulated.partition.bind(simulated), args: ['leader', 'isolate'] },
  inject: { call: simulated.inject.bind(simulated), args: [{ kind: 'disk full', target: 1 }] },
  // Time does not pass here, so a valid call would wait for ever.
  'clock.sleep': { call: simulated.clock.sleep, args: [1], end: (result) => Promise.race([result, setImmediate()]) },
  'clock.setTimer': { call: simulated.clock.setTimer, args: [1, () => {}] },
}

/** The same value with one part of it, at any depth, replaced by something else. */
function* wrong(whole: unknown, depth = 0): Generator<unknown> {
  if (depth > 0) yield* ODD
  if (typeof whole !== 'object' || whole === null || (whole.constructor !== Object && !Array.isArray(whole))) return
  for (const [name, part] of Object.entries(whole)) {
    for (const other of wrong(part, depth + 1)) {
      yield Array.isArray(whole) ? whole.with(Number(name), other) : { ...whole, [name]: other }
    }
  }
}

/** The error of the call, or null. */
async function errorOf({ args, call, end = async (result) => result }: Row): Promise<unknown> {
  try {
    await end(call(...(args as never[])))
    return null
  } catch (error) {
    return error
  }
}

async function answersOf(row: () => Row): Promise<string[]> {
  const odd: string[] = []
  for (const args of wrong(row().args)) {
    const error = await errorOf({ ...row(), args: args as Args })
    if (error === null || error instanceof HoldfastError || error instanceof testing.HistoryFileError) continue
    // Other errors have their own messages: those of the system, and of what was started.
    if (error instanceof Error && error.name === 'Error') continue
    odd.push(
      String((error as Error).stack)
        .split('\n', 3)
        .join(' '),
    )
  }
  return [...new Set(odd)]
}

describe('invalid arguments always cause a HoldfastError, even without a compiler', () => {
  it('and every exported function is tested here', () => {
    const isClass = (each: unknown) => /^class\b/.test(String(each))
    const exported = Object.entries({ ...client, ...server, ...testing }).filter(
      ([, each]) => typeof each === 'function' && !isClass(each),
    )
    expect(exported.map(([name]) => name).sort()).toEqual(Object.keys(functions).sort())
    const { core } = new ModelCluster()
    const db = new HoldfastClient(core, 'msgpack')
    const there = [db, db.cluster].flatMap((each) => Object.getOwnPropertyNames(Object.getPrototypeOf(each)))
    expect(new Set(there)).toEqual(new Set(['constructor', ...Object.keys(methods)]))
  })

  it('with the value and what was expected', async () => {
    const { call: getMany } = ofClient('getMany', [])
    const told = async (call: Call, given: unknown) => ((await errorOf({ call, args: [given] })) as Error).message
    expect(await told(getMany, 'x')).toBe('keys is "x"; expected an array')
    expect(await told(client.initCluster, { endpoints: [NOBODY] })).toBe(
      `address is {"endpoints":["${NOBODY}"]}; expected host:port or an array of these`,
    )
    expect(await told(server.startNode, { dataDir: NOWHERE })).toMatch(
      /^there is no option "dataDir"; expected dataDir/,
    )
    expect(() => checkDomains(['zone=a', 'zone=b'])).toThrow('expected each name once')
    expect(await told(testing.simulate, { seed: 1, faults: [{ kind: 'flood' }] })).toMatch(
      /^kind is "flood"; expected one of crash, /,
    )
  })

  it.each([
    [[], 'address is empty; expected at least one host:port'],
    [`${NOBODY},`, '"" of address is not an address'],
    ['http://127.0.0.1:1', '"http://127.0.0.1:1" of address is not an address'],
    [NOBODY, 'timeout is -1; expected a duration'],
  ])('and no cluster is created with %j', async (address, message) => {
    await expect(client.initCluster(address, { timeout: -1 })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(message),
    })
  })

  it('with the location, such as the environment', async () => {
    vi.stubEnv('HOLDFAST_ENDPOINTS', 'localhost')
    await expect(client.connect()).rejects.toThrow(
      '"localhost" of HOLDFAST_ENDPOINTS is not an address; expected host:port',
    )
    vi.unstubAllEnvs()
  })

  it.each(Object.keys(functions))('%s', async (name) => {
    expect(await answersOf(() => functions[name]!)).toEqual([])
  })

  it.each(Object.keys(methods))('db.%s', async (name) => {
    expect(await answersOf(methods[name]!)).toEqual([])
  })

  it.each(Object.keys(inSimulation))('of a simulated cluster: %s', async (name) => {
    expect(await answersOf(() => inSimulation[name]!)).toEqual([])
  })
})

import { describe, expect, it } from 'vitest'
import { type Import, readSources, resolveImport, type SourceFile } from './project.js'

/** The imports that a folder may have. `types`: only with `import type`; `files`: single files, also at run time. */
interface Module {
  readonly imports: readonly string[]
  readonly types?: readonly string[]
  readonly files?: readonly string[]
}

/** Composes a node, for real or for simulated clusters. */
const COMPOSITION: Module = {
  imports: [
    'src/common/base',
    'src/common/protocol',
    'src/store/raft',
    'src/store/kv',
    'src/common/range',
    'src/store/storage',
    'src/common/grpc',
    'src/store/replicas',
    'src/client',
    'src/common/access',
    'src/common/security',
    'src/server/backup',
  ],
}

const modules: Readonly<Record<string, Module>> = {
  'src/common/base': { imports: [] },
  'src/common/protocol': { imports: ['src/common/base'] },
  'src/common/access': { imports: ['src/common/base'], types: ['src/common/protocol'] },
  'src/common/security': { imports: ['src/common/base', 'src/common/access'], types: ['src/common/protocol', 'src/client/core.ts'] },
  'src/store/raft': { imports: ['src/common/base'] },
  'src/store/kv': { imports: ['src/common/base', 'src/common/protocol'] },
  'src/common/range': { imports: ['src/common/base'] },
  'src/store/storage': {
    imports: ['src/common/base', 'src/common/protocol'],
    types: ['src/store/raft', 'src/store/kv'],
    files: ['src/store/kv/types.ts', 'src/store/raft/types.ts'],
  },
  'src/common/grpc': {
    imports: ['src/common/base', 'src/common/access', 'src/common/security', 'src/common/protocol'],
    types: ['src/store/raft', 'src/store/kv', 'src/store/replicas/ports.ts', 'src/common/grpc/connector-port.ts', 'src/app/host/ports.ts'],
    files: ['src/store/kv/types.ts', 'src/store/raft/types.ts'],
  },
  'src/store/replicas': {
    imports: ['src/common/base', 'src/common/protocol', 'src/store/raft', 'src/store/kv', 'src/common/range'],
    types: ['src/store/storage', 'src/common/grpc'],
  },
  'src/client': {
    imports: ['src/common/base', 'src/common/access', 'src/common/security', 'src/common/protocol', 'src/common/range'],
    files: ['src/client/grpc/connector.ts', 'src/common/grpc/dialer.ts', 'src/client/grpc/auth-connection.ts'],
  },
  'src/app': {
    imports: [
      'src/common/base',
      'src/common/access',
      'src/common/security',
      'src/client',
      'src/app/entity',
      'src/app/workflow',
      'src/app/consumer',
      'src/app/http',
      'src/app/host',
    ],
    files: [
      'src/app/console/drawing.ts',
      'src/common/grpc/dialer.ts',
      'src/common/process/node-logger.ts',
      'src/app/host-network.ts',
      'src/common/process/addresses.ts',
      'src/common/process/end-process.ts',
    ],
  },
  'src/app/entity': { imports: ['src/common/base'], files: ['src/client/data/values.ts'] },
  'src/app/http': {
    imports: ['src/common/base', 'src/common/access', 'src/common/security', 'src/app/entity', 'src/app/host'],
    files: ['src/client/data/json-text.ts', 'src/client/data/value-json.ts', 'src/common/process/addresses.ts'],
  },
  'src/app/workflow': { imports: ['src/common/base', 'src/app/entity'] },
  'src/app/consumer': { imports: ['src/common/base', 'src/app/entity'] },
  'src/app/console': {
    imports: [
      'src/common/base',
      'src/common/access',
      'src/common/security',
      'src/client',
      'src/app/entity',
      'src/app/workflow',
      'src/app/http',
      'src/app/host',
    ],
    files: ['src/common/process/addresses.ts'],
  },
  'src/app/host': {
    imports: ['src/common/base', 'src/app/entity', 'src/app/workflow', 'src/app/consumer'],
    types: ['src/client', 'src/common/access'],
    files: ['src/common/base/timer-wheel.ts'],
  },
  'src/server/backup': {
    imports: ['src/common/base', 'src/common/protocol', 'src/common/range', 'src/store/storage', 'src/client'],
    types: ['src/store/kv'],
    files: ['src/store/replicas/factory.ts', 'src/app/entity/rows.ts', 'src/app/entity/values.ts'],
  },
  'src/server': COMPOSITION,
  'src/testing/simulator': { imports: [...COMPOSITION.imports, 'src/app/entity', 'src/app/host'] },
  'src/testing': { imports: ['src/common/base', 'src/client', 'src/common/protocol', 'src/testing/simulator', 'src/app/entity', 'src/app/host'] },
  cli: {
    imports: [
      'src/common/base',
      'src/common/access',
      'src/common/security',
      'src/client',
      'src/app',
      'src/server/backup',
      'src/app/console',
      'src/app/entity',
      'src/app/host/inspect',
    ],
    files: [
      'src/common/process/end-process.ts',
      'src/common/process/node-logger.ts',
      'src/app/host/log.ts',
      'src/app/host/routing/directory.ts',
    ],
  },
}

/** Only these commands run nodes or work on the data of a stopped one. */
const SERVER_DOORS = [
  'cli/commands/start.ts',
  'cli/commands/dev.ts',
  'cli/commands/node.ts',
  'cli/commands/backup.ts',
]

/**
 * The only import from the simulator to the real node: users get both kinds of clusters from the same entry point. It
 * is lazy, so the simulator does not load that code, and the comparison below is not affected.
 */
const LOCAL_CLUSTER = { from: 'src/testing/local-cluster.ts', to: 'src/server/local-cluster.ts' } as const

const sources = readSources('src', 'cli')

function moduleOf(path: string): string {
  return path.startsWith('src/') ? path.split('/').slice(0, 2).join('/') : 'cli'
}

function isAllowed(from: SourceFile, target: string, { typeOnly, lazy }: Pick<Import, 'typeOnly' | 'lazy'>): boolean {
  if (from.path === LOCAL_CLUSTER.from && target === LOCAL_CLUSTER.to) return typeOnly || lazy
  const module = modules[moduleOf(from.path)]
  if (module === undefined) return false
  const within = (entries: readonly string[] = []) =>
    entries.some((entry) => target === entry || target.startsWith(`${entry}/`))
  if (moduleOf(target) === moduleOf(from.path) || within(module.imports) || within(module.files)) return true
  if (typeOnly && within(module.types)) return true
  return target === 'src/server/index.ts' && SERVER_DOORS.includes(from.path)
}

describe('imports between folders', () => {
  it('every source file is in a folder of the table', () => {
    expect(sources.map((source) => source.path).filter((path) => modules[moduleOf(path)] === undefined)).toEqual([])
    expect(sources.length).toBeGreaterThan(20)
  })

  it('a folder imports only from those below it', () => {
    const wrong = sources.flatMap((source) =>
      source.imports.flatMap((each) => {
        const { specifier, typeOnly, line } = each
        const target = resolveImport(source.path, specifier)
        if (target === null || isAllowed(source, target, each)) return []
        return [
          `${source.path}:${line} imports ${target}${typeOnly ? ' (types)' : ''}: ${moduleOf(source.path)} may not`,
        ]
      }),
    )
    expect(wrong).toEqual([])
  })

  it('there are no cycles at run time', () => {
    expect(findCycles(sources)).toEqual([])
  })
})

const PACKAGE_DOORS = ['src/app/index.ts', 'src/client/index.ts', 'src/server/index.ts', 'src/testing/index.ts']
/** The other programs in bench measure single folders from the inside. */
const BLACK_BOX_PROGRAMS = ['bench/main.ts', 'bench/cluster/demo.ts', 'bench/cluster/failover.ts']

/** Packages that only one folder may use, and the alternative for the others. */
const packageHomes: readonly {
  readonly pattern: RegExp
  readonly homes: readonly string[]
  readonly instead: string
}[] = [
  { pattern: /^(@grpc\/|grpc-)/, homes: ['src/common/grpc/'], instead: 'go through src/common/grpc' },
  { pattern: /^(classic-level|abstract-level)/, homes: ['src/store/storage/'], instead: 'go through the StateDb port' },
  {
    pattern: /^node:fs/,
    homes: [
      'src/store/storage/',
      'cli/',
      'src/app/watchdog-worker.ts',
      'src/server/backup/stores/open.ts',
      'src/common/security/certificates.ts',
      'src/common/grpc/declared-permissions.ts',
    ],
    instead: 'use the Files port of src/store/storage/types.ts',
  },
  {
    pattern: /^(commander|cli-|@bomb\.sh|pino|yaml)/,
    homes: ['cli/'],
    instead: 'leave it to the command line',
  },
  {
    pattern: /^zod/,
    homes: ['cli/', 'src/store/storage/'],
    instead: 'check by hand where every request passes',
  },
  { pattern: /^@aws-sdk/, homes: ['src/server/backup/stores/s3.ts'], instead: 'go through the BackupStore port' },
  { pattern: /^typescript$/, homes: [], instead: 'nothing at run time needs the compiler' },
]

describe('packages are used in one folder only', () => {
  it.each(packageHomes)('$pattern', ({ pattern, homes, instead }) => {
    const wrong = sources
      .filter((source) => !homes.some((home) => source.path.startsWith(home)))
      .flatMap((source) =>
        source.imports
          .filter(({ specifier }) => pattern.test(specifier))
          .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}: ${instead}`),
      )
    expect(wrong).toEqual([])
  })

  it('black-box programs use only what the package exports, and their own files', () => {
    const programs = readSources('bench', 'jepsen-like-tests')
    const blackBox = new Set(BLACK_BOX_PROGRAMS.flatMap((start) => [...closure(programs, start)]))
    const wrong = programs
      .filter((source) => blackBox.has(source.path) || source.path.startsWith('jepsen-like-tests/'))
      .flatMap((source) =>
        source.imports.flatMap(({ specifier, line }) => {
          const target = resolveImport(source.path, specifier)
          const own = target === null || target.startsWith('bench/') || target.startsWith('jepsen-like-tests/')
          return own || PACKAGE_DOORS.includes(target) ? [] : [`${source.path}:${line} imports ${target}`]
        }),
      )
    expect(wrong).toEqual([])
  })
})

describe('a real and a simulated node differ only in their ports', () => {
  const reachable = (start: string) => closure(sources, start)

  /** The code that runs in production: in nodes, and in applications that use the SDK. */
  const server = new Set([...reachable('src/server/index.ts'), ...reachable('src/client/index.ts')])
  const testing = reachable('src/testing/index.ts')

  it('only the server uses the real ports', () => {
    const onlyServer = [...server].filter((path) => !testing.has(path))
    const real = ['src/server/', 'src/common/access/', 'src/common/security/', 'src/common/grpc/', 'src/store/storage/leveldb/']
    const others = onlyServer.filter((path) => !real.some((place) => path.startsWith(place)))
    expect(others.sort()).toEqual(SERVER_PORTS)
  })

  it('only the simulator uses the simulated ones', () => {
    const onlyTesting = [...testing].filter((path) => !server.has(path))
    expect(
      onlyTesting.filter((path) => !/^src\/(testing|simulator|backup|entity|flow|consumer|host)\//.test(path)),
    ).toEqual([])
  })

  it('both run the same log, state, consensus, store and client', () => {
    const shared = [
      'src/store/raft/',
      'src/store/kv/',
      'src/common/range/',
      'src/store/replicas/',
      'src/store/storage/wal/',
      'src/store/storage/state/',
      'src/client/core.ts',
    ]
    for (const part of shared) {
      expect(
        [...server].some((path) => path.startsWith(part) && testing.has(path)),
        part,
      ).toBe(true)
    }
  })
})

/**
 * Parts that are replaced in simulations, besides server, transport and LevelDB: the disk, the SDK's own clock, and the
 * entry points of the SDK.
 */
const SERVER_PORTS: readonly string[] = [
  'src/server/backup/stores/files.ts',
  'src/server/backup/stores/open.ts',
  'src/client/connect.ts',
  'src/client/connections.ts',
  'src/client/credentials.ts',
  'src/client/index.ts',
  'src/client/init.ts',
  'src/client/real-ports.ts',
  'src/common/protocol/auth.ts',
  'src/common/protocol/client-frames.ts',
  'src/common/protocol/server-frames.ts',
  'src/store/storage/shutdown-marker.ts',
  'src/store/storage/data-directory.ts',
  'src/store/storage/files-node.ts',
  'src/store/storage/lock.ts',
  'src/store/storage/memory.ts',
  'src/store/storage/sync-thread.ts',
]

function graphOf(files: readonly SourceFile[]): Map<string, string[]> {
  const graph = new Map<string, string[]>()
  for (const file of files) {
    const targets = file.imports
      .filter((each) => !each.typeOnly && !each.lazy)
      .map((each) => resolveImport(file.path, each.specifier))
    graph.set(
      file.path,
      targets.filter((target): target is string => target !== null),
    )
  }
  return graph
}

function closure(files: readonly SourceFile[], start: string): Set<string> {
  const graph = graphOf(files)
  const seen = new Set<string>()
  const open = [start]
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    if (seen.has(next) || !graph.has(next)) continue
    seen.add(next)
    open.push(...(graph.get(next) ?? []))
  }
  return seen
}

function findCycles(files: readonly SourceFile[]): string[] {
  const graph = graphOf(files)
  const state = new Map<string, 'open' | 'done'>()
  const cycles: string[] = []
  const walk = (path: string, trail: readonly string[]): void => {
    if (state.get(path) === 'open') cycles.push([...trail.slice(trail.indexOf(path)), path].join(' -> '))
    if (state.has(path)) return
    state.set(path, 'open')
    for (const target of graph.get(path) ?? []) walk(target, [...trail, path])
    state.set(path, 'done')
  }
  for (const path of graph.keys()) walk(path, [])
  return cycles
}

import { posix } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type Import, parseSource, readSources, resolveImport, type SourceFile } from './project.js'

/** What a folder may import, besides its own files and src/common/base. `types` allows only `import type`. */
interface ImportRule {
  readonly imports: readonly string[]
  readonly types?: readonly string[]
}

/** A file must satisfy the rule of every folder that contains it. */
const RULES: Readonly<Record<string, ImportRule>> = {
  'src/common': { imports: [] },
  'src/store': { imports: ['src/common/protocol', 'src/common/range'] },
  'src/client': { imports: ['src/common'] },
  'src/server': { imports: ['src/common', 'src/store', 'src/client'] },
  'src/app': { imports: ['src/common', 'src/client', 'src/browser/protocol.ts'] },
  'src/platform': { imports: ['src/common', 'src/client', 'src/app'] },
  'src/browser': {
    imports: [
      'src/app/model/entity/patch/apply-edit.ts',
      'src/app/model/entity/patch/read-only.ts',
      'src/common/base/backoff.ts',
    ],
    types: ['src/app/model/entity/types.ts', 'src/app/model/workflow/api/sent-types.ts'],
  },
  'src/testing': { imports: ['src'] },
  cli: {
    imports: [
      'src/common',
      'src/client',
      'src/app',
      'src/platform',
      'src/server',
      'src/store/storage/directories.ts',
      'src/store/storage/disk-space.ts',
      'src/store/storage/lock.ts',
    ],
  },

  'src/common/base': { imports: [] },
  'src/common/protocol': { imports: [] },
  'src/common/range': { imports: [] },
  'src/common/json': { imports: [] },
  'src/common/access': { imports: ['src/common/json'], types: ['src/common/protocol'] },
  'src/common/security': {
    imports: ['src/common/access', 'src/common/process/user-text.ts'],
    types: ['src/common/protocol'],
  },

  'src/store/raft': { imports: [] },
  'src/store/placement': { imports: [] },
  'src/store/kv': { imports: ['src/common/protocol'] },
  'src/store/storage': { imports: ['src/common/protocol'], types: ['src/store/raft', 'src/store/kv'] },
  'src/store/replicas': {
    imports: ['src/common', 'src/store/raft', 'src/store/kv', 'src/store/placement'],
    types: ['src/store/storage'],
  },

  'src/app/model/entity': {
    imports: [
      'src/client/data/values.ts',
      'src/client/data/encodable.ts',
      'src/client/data/buffers.ts',
      'src/client/data/value-size.ts',
      'src/client/data/value-json.ts',
    ],
  },
  'src/app/model/limit': { imports: ['src/app/model/entity'] },
  'src/app/model/workflow': {
    imports: [
      'src/client/data/values.ts',
      'src/client/data/value-json.ts',
      'src/app/model/entity',
      'src/app/model/limit',
    ],
    types: ['src/client/types.ts', 'src/client/transactions/types.ts', 'src/app/model/app-types.ts'],
  },
  'src/app/model/consumer': { imports: ['src/app/model/entity'] },
  'src/app/model/schedule': { imports: ['src/app/model/entity', 'src/app/model/limit', 'src/app/model/workflow'] },
  'src/app/runtime': {
    imports: [
      'src/app/model',
      'src/client/changes/after-version.ts',
      'src/client/cluster-id.ts',
      'src/client/data/byte-order-marks.ts',
      'src/client/data/keys.ts',
      'src/client/scans/at-version.ts',
      'src/client/scans/lost-version.ts',
      'src/client/scans/cursor.ts',
      'src/client/transactions/callback-scope.ts',
      'src/common/protocol/release.ts',
    ],
    types: ['src/client', 'src/common/access'],
  },
}

const sources = readSources('src', 'cli')

function isUnder(path: string, folders: readonly string[]): boolean {
  return folders.some((folder) => path === folder || path.startsWith(`${folder}/`))
}

function forbiddenImports({ path, imports }: SourceFile): string[] {
  const rules = Object.entries(RULES).filter(([folder]) => isUnder(path, [folder]))
  return imports.flatMap(({ specifier, typeOnly, line }) => {
    const target = resolveImport(path, specifier)
    if (target === null) return []
    return rules
      .filter(([folder, rule]) => !isUnder(target, [folder, 'src/common/base', ...rule.imports]))
      .filter(([, { types = [] }]) => !(typeOnly && isUnder(target, types)))
      .map(([folder]) => `${path}:${line}: ${folder} may not import ${target}`)
  })
}

describe('imports between folders', () => {
  it('src has nine folders', () => {
    const folders = new Set(readSources('src').map(({ path }) => path.split('/')[1]))
    expect([...folders]).toEqual([
      'adapters',
      'app',
      'browser',
      'client',
      'common',
      'platform',
      'server',
      'store',
      'testing',
    ])
  })

  it('a folder imports only the layers below it', () => {
    expect(sources.flatMap(forbiddenImports)).toEqual([])
  })

  it('the adapters use only the public SDK', () => {
    const targets = readSources('src/adapters').flatMap(({ path, imports }) =>
      imports.flatMap(({ specifier }) => resolveImport(path, specifier) ?? []),
    )
    const outside = targets.filter((target) => !isUnder(target, ['src/adapters']))
    expect([...new Set(outside)]).toEqual(['src/client/index.ts'])
  })

  it('there are no cycles, counting type imports and lazy imports', () => {
    expect(findCycles(readSources('src', 'cli', 'bench', 'jepsen-like-tests', 'test'))).toEqual([])
  })

  it('the checks detect a type import that points upwards and closes a cycle', () => {
    const lower = parseSource({ path: 'src/common/a.ts', text: "import type { B } from '../client/b.js'" })
    const upper = parseSource({ path: 'src/client/b.ts', text: "import { a } from '../common/a.js'" })
    expect([lower, upper].flatMap(forbiddenImports)).toEqual([
      'src/common/a.ts:1: src/common may not import src/client/b.ts',
    ])
    expect(findCycles([lower, upper])).toEqual(['src/common/a.ts -> src/client/b.ts -> src/common/a.ts'])
  })
})

/** The layers of a folder, lowest first. Layers of the same level may not import each other. */
const LEVELS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  'src/store/replicas': [['base'], ['replica'], ['node'], ['requests', 'background'], ['loop']],
  'src/app': [['model'], ['runtime'], ['http'], ['process'], ['index.ts', 'for-runners.ts', 'raw.d.ts']],
  'src/app/model/workflow': [
    ['api'],
    ['errors', 'rows'],
    ['graphs'],
    ['state'],
    ['steps'],
    ['reducers'],
    ['effects', 'views'],
    ['jobs'],
    ['commands'],
    ['definitions'],
  ],
  'src/app/runtime': [
    ['base'],
    ['routing'],
    ['storage'],
    ['caller', 'owner', 'worker'],
    ['drivers', 'diagnostics'],
    ['host'],
  ],
  'src/platform': [['deploy'], ['runner', 'console']],
}

function importsUnder(folder: string, { path, imports }: SourceFile): string[] {
  const targets = imports.flatMap(({ specifier }) => resolveImport(path, specifier) ?? [])
  return targets.filter((target) => isUnder(target, [folder]))
}

function layerViolations(folder: string, source: SourceFile): string[] {
  const levels = LEVELS[folder] ?? []
  const [layer = ''] = posix.relative(folder, source.path).split('/')
  const level = levels.findIndex((layers) => layers.includes(layer))
  if (level === -1) return [`${source.path} is in no layer: move it to one of ${levels.flat().join(', ')}`]
  const permitted = [layer, ...levels.slice(0, level).flat()].map((each) => `${folder}/${each}`)
  return importsUnder(folder, source)
    .filter((target) => !isUnder(target, permitted))
    .map((target) => `${source.path} may not import ${target}: move what it needs down, or inject a callback`)
}

const REPLICAS = 'src/store/replicas'

/** Finds cycles between the subfolders of the layers. A file that is in no subfolder counts as one of its own. */
function subfolderCycles(files: readonly SourceFile[]): string[] {
  const isInSubfolder = (path: string) => posix.relative(REPLICAS, path).split('/').length > 2
  const partOf = (path: string) => (isInSubfolder(path) ? posix.dirname(path) : path)
  const graph = new Map<string, string[]>()
  for (const file of files) {
    const part = partOf(file.path)
    const targets = importsUnder(REPLICAS, file).map(partOf)
    graph.set(part, [...(graph.get(part) ?? []), ...targets.filter((target) => target !== part)])
  }
  return cyclesIn(graph)
}

describe('layers', () => {
  const importing = (path: string, specifier: string) =>
    parseSource({ path: `${REPLICAS}/${path}`, text: `import type { B } from '${specifier}'` })

  it.each(Object.keys(LEVELS))(
    'every file of %s is in a layer, and imports only that layer and lower ones',
    (folder) => {
      expect(readSources(folder).flatMap((source) => layerViolations(folder, source))).toEqual([])
    },
  )

  it.each(['caller', 'worker'])('drivers run on the owner, so they do not import the %s', (role) => {
    const drivers = readSources('src/app/runtime/drivers')
    expect(drivers.flatMap((source) => importsUnder(`src/app/runtime/${role}`, source))).toEqual([])
  })

  it.each(['app', 'platform'])('the folders of test/%s mirror the layers', (folder) => {
    const paths = readSources(`test/${folder}`).map(({ path }) => posix.dirname(path))
    const subfolders = new Set(paths.flatMap((path) => path.split('/')[2] ?? []))
    // These tables cross all layers.
    subfolders.delete('user-code')
    subfolders.delete('operations')
    expect(LEVELS[`src/${folder}`]?.flat()).toEqual(expect.arrayContaining([...subfolders]))
  })

  it('there are no cycles between the subfolders of src/store/replicas', () => {
    expect(subfolderCycles(readSources(REPLICAS))).toEqual([])
  })

  it.each([
    ['a type import that points upwards', 'replica/a.ts', '../node/index/b.js', 'may not import'],
    ['an import of background from requests', 'requests/a.ts', '../background/b.js', 'may not import'],
    ['an import of requests from background', 'background/gc/a.ts', '../../requests/b.js', 'may not import'],
    ['a loose file', 'a.ts', './base/b.js', 'is in no layer'],
    ['a folder that is no layer', 'misc/a.ts', '../base/b.js', 'is in no layer'],
  ])('the check detects %s', (_, path, specifier, message) => {
    expect(layerViolations(REPLICAS, importing(path, specifier))).toEqual([expect.stringContaining(message)])
  })

  it('the check detects two subfolders that import each other through different files', () => {
    const pair = [importing('node/x/a.ts', '../y/b.js'), importing('node/y/c.ts', '../x/d.js')]
    expect(subfolderCycles(pair)).toEqual([`${REPLICAS}/node/x -> ${REPLICAS}/node/y -> ${REPLICAS}/node/x`])
  })
})

const RUNNERS_DOOR = 'src/app/for-runners.ts'

/** Checks the files of src/platform that a runner's own process loads. Its children are programs of their own. */
function importsPastRunnersDoor(files: readonly SourceFile[]): string[] {
  const loaded = closure(files, 'src/platform/runner/node/service.ts', ({ typeOnly }) => !typeOnly)
  return files
    .filter(({ path }) => loaded.has(path) && isUnder(path, ['src/platform']))
    .flatMap((source) =>
      importsUnder('src/app', source)
        .filter((target) => target !== RUNNERS_DOOR)
        .map((target) => `${source.path} imports ${target}: export what it needs from ${RUNNERS_DOOR}`),
    )
}

describe("a runner's own process", () => {
  it('reaches the app layer through one module, which so lists what must stay compatible', () => {
    expect(importsPastRunnersDoor(sources)).toEqual([])
  })

  it('is also checked in the files that it shares with deployers', () => {
    const files = [
      parseSource({ path: 'src/platform/runner/node/service.ts', text: "import { a } from '../../deploy/a.js'" }),
      parseSource({ path: 'src/platform/deploy/a.ts', text: "import { b } from '../../app/model/b.js'" }),
    ]
    expect(importsPastRunnersDoor(files)).toEqual([expect.stringContaining('deploy/a.ts imports src/app/model/b.ts')])
  })
})

const ENTRY_POINTS = [
  'src/app/index.ts',
  'src/browser/index.ts',
  'src/client/index.ts',
  'src/client/tables/index.ts',
  'src/server/index.ts',
  'src/testing/index.ts',
]
/** The other programs in bench measure single folders from the inside. */
const BLACK_BOX_PROGRAMS = ['bench/main.ts', 'bench/cluster/demo.ts', 'bench/cluster/failover.ts']

/** Packages that only certain folders may use, and the alternative for the others. */
const restrictedPackages: readonly {
  readonly pattern: RegExp
  readonly permittedIn: readonly string[]
  readonly instead: string
}[] = [
  {
    pattern: /^(@grpc\/|grpc-)/,
    permittedIn: [
      'src/common/grpc/',
      'src/client/grpc/',
      'src/server/api/',
      'src/server/peers/',
      'src/app/process/host-network.ts',
    ],
    instead: 'go through src/common/grpc',
  },
  {
    pattern: /^(classic-level|abstract-level)/,
    permittedIn: ['src/store/storage/'],
    instead: 'go through the StateDb port',
  },
  {
    pattern: /^node:fs/,
    permittedIn: [
      'src/store/storage/',
      'cli/',
      'src/app/process/watchdog-worker.ts',
      'src/platform/console/assets.ts',
      'src/app/http/assets.ts',
      'src/app/process/input-report.ts',
      'src/platform/deploy/bundle.ts',
      'src/platform/deploy/packaging/',
      'src/platform/runner/node/',
      'src/app/process/subprocess/main.ts',
      'src/server/backup/stores/key.ts',
      'src/server/backup/stores/open.ts',
      'src/server/node/machine-limits.ts',
      'src/common/process/package.ts',
      'src/common/security/certificates.ts',
      'src/common/grpc/declared-permissions.ts',
    ],
    instead: 'use the Files port of src/store/storage/types.ts',
  },
  {
    pattern: /^(commander|cli-|csv-|dotenv|@streamparser|@bomb\.sh|pino|yaml)/,
    permittedIn: ['cli/'],
    instead: 'leave it to the command line',
  },
  { pattern: /^@aws-sdk/, permittedIn: ['src/server/backup/stores/s3.ts'], instead: 'go through the BackupStore port' },
  { pattern: /^(typescript|zod)$/, permittedIn: [], instead: 'it is only a development dependency' },
]

describe('restricted packages', () => {
  it.each(restrictedPackages)('$pattern', ({ pattern, permittedIn, instead }) => {
    const violations = sources
      .filter((source) => !permittedIn.some((prefix) => source.path.startsWith(prefix)))
      .flatMap((source) =>
        source.imports
          .filter(({ specifier }) => pattern.test(specifier))
          .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}: ${instead}`),
      )
    expect(violations).toEqual([])
  })

  it('only one module turns the blocks of a file system into bytes, because their unit is easily mistaken', () => {
    const converting = sources.filter(({ text }) => /\b(bavail|bfree|bsize|frsize)\b/.test(text))
    expect(converting.map(({ path }) => path)).toEqual(['src/store/storage/disk-space.ts'])
  })

  it('black-box programs use only what the package exports, and their own files', () => {
    const programs = readSources('bench', 'jepsen-like-tests')
    const blackBox = new Set(BLACK_BOX_PROGRAMS.flatMap((start) => [...closure(programs, start)]))
    const violations = programs
      .filter((source) => blackBox.has(source.path) || source.path.startsWith('jepsen-like-tests/'))
      .flatMap((source) =>
        source.imports.flatMap(({ specifier, line }) => {
          const target = resolveImport(source.path, specifier)
          const own =
            target === null ||
            target.startsWith('bench/') ||
            target.startsWith('jepsen-like-tests/') ||
            target.startsWith('test/histories/') ||
            target === 'test/support/wait.ts' ||
            // It only times a crash, and has no part in a verdict.
            target === 'test/support/prepare-hook.ts' ||
            target === 'src/common/process/free-ports.ts'
          return own || ENTRY_POINTS.includes(target) ? [] : [`${source.path}:${line} imports ${target}`]
        }),
      )
    expect(violations).toEqual([])
  })
})

describe('a real and a simulated node differ only in their ports', () => {
  const reachable = (start: string) => closure(sources, start)

  /** The code that runs in production: in nodes, and in applications that use the SDK. */
  const server = new Set([...reachable('src/server/index.ts'), ...reachable('src/client/index.ts')])
  const testing = reachable('src/testing/index.ts')

  it('only the server uses the real ports', () => {
    const onlyServer = [...server].filter((path) => !testing.has(path))
    const real = [
      'src/server/',
      'src/common/access/',
      'src/common/json/',
      'src/common/security/',
      'src/common/grpc/',
      'src/common/process/',
      'src/client/grpc/',
      'src/store/storage/leveldb/',
    ]
    const others = onlyServer.filter((path) => !real.some((place) => path.startsWith(place)))
    expect(others.sort()).toEqual(SERVER_PORTS.toSorted())
  })

  it('only the simulator uses the simulated ones', () => {
    const onlyTesting = [...testing].filter((path) => !server.has(path))
    // A node needs neither apps, backups nor the JSON form of values, which `checkReplay` reads.
    const expected =
      /^src\/(testing\/|app\/|common\/base\/|server\/backup\/|client\/(cluster-id|data\/value-json|scans\/at-version|changes\/after-version))/
    expect(onlyTesting.filter((path) => !expected.test(path))).toEqual([])
  })

  it('src/testing holds only what users can reach', () => {
    const files = sources.map(({ path }) => path).filter((path) => isUnder(path, ['src/testing']))
    const imported = closure(sources, 'src/testing/index.ts', () => true)
    expect(files.filter((path) => !imported.has(path))).toEqual([])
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
  'src/client/connect.ts',
  'src/client/connections.ts',
  'src/client/credentials.ts',
  'src/client/heap-limits.ts',
  'src/client/index.ts',
  'src/client/init.ts',
  'src/client/real-ports.ts',
  'src/common/base/request-counter.ts',
  'src/common/protocol/auth.ts',
  'src/common/protocol/wire/validators.ts',
  'src/common/protocol/client-frames.ts',
  'src/common/protocol/server-frames.ts',
  'src/store/storage/shutdown-marker.ts',
  'src/store/storage/sizing.ts',
  'src/store/storage/data-directory.ts',
  'src/store/storage/directories.ts',
  'src/store/storage/disk-monitor.ts',
  'src/store/storage/disk-space.ts',
  'src/store/storage/files-node.ts',
  'src/store/storage/lock.ts',
  'src/store/storage/lost-files.ts',
  'src/store/storage/memory.ts',
  'src/store/storage/purge-record.ts',
  'src/store/storage/sync-thread.ts',
]

function graphOf(files: readonly SourceFile[], counts: (each: Import) => boolean): Map<string, string[]> {
  const graph = new Map<string, string[]>()
  for (const file of files) {
    const targets = file.imports.filter(counts).map((each) => resolveImport(file.path, each.specifier))
    graph.set(
      file.path,
      targets.filter((target): target is string => target !== null),
    )
  }
  return graph
}

/** The files that `start` imports, directly or not. By default, only imports that load a file at once are followed. */
function closure(
  files: readonly SourceFile[],
  start: string,
  isFollowed = ({ typeOnly, lazy }: Import) => !typeOnly && !lazy,
): Set<string> {
  const graph = graphOf(files, isFollowed)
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
  return cyclesIn(graphOf(files, () => true))
}

function cyclesIn(graph: ReadonlyMap<string, readonly string[]>): string[] {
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

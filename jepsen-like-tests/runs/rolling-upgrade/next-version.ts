/** Makes up the next minor version of Holdfast, by patching a copy of this build. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { NEXT_RANGE_VERSION, type Patch, THIS_BUILD } from '../../cluster/builds.js'

/** The changes that a faulty next version can make before the upgrade is finalized. */
export const EARLY_CHANGES = ['runs', 'requests'] as const
export type EarlyChange = (typeof EARLY_CHANGES)[number]

/** The version has a new replicated format, a new field in requests, and a new form of stored runs. */
export function nextVersionPatches(early?: EarlyChange): Patch[] {
  return [
    ...NEXT_RANGE_VERSION,
    ...versionNumbers(),
    ...newFieldInRequests({ isEarly: early === 'requests' }),
    ...newFormOfRuns({ isEarly: early === 'runs' }),
  ]
}

function versionNumbers(): Patch[] {
  const { version } = JSON.parse(readFileSync(join(THIS_BUILD.root, 'package.json'), 'utf8')) as { version: string }
  const [major, minor] = version.split('.')
  const next = `${major}.${Number(minor) + 1}`
  const library = 'src/common/base/library.ts'
  return [
    { file: 'package.json', text: `"version": "${version}"`, replacement: `"version": "${next}.0"` },
    { file: library, text: `LIBRARY_VERSION = '${version}'`, replacement: `LIBRARY_VERSION = '${next}.0'` },
    { file: library, text: 'const APP_FORMAT = ', replacement: 'const APP_FORMAT = 1 + ' },
    {
      file: 'src/common/base/brand.ts',
      text: `COPY_VERSION = '${major}.${minor}'`,
      replacement: `COPY_VERSION = '${next}'`,
    },
  ]
}

/** A host of this build refuses a request that has the field. */
function newFieldInRequests({ isEarly }: { isEarly: boolean }): Patch[] {
  const router = 'src/app/runtime/routing/router.ts'
  const isAllowed = isEarly ? 'true' : 'this.directory.format >= APP_FORMAT'
  return [
    {
      file: 'src/app/runtime/routing/frame-validation.ts',
      text: 'calls: { calls: listOf(isCall),',
      replacement: 'calls: { calls: listOf(isCall), madeUpField: anyOf(exactly(undefined), isCount),',
    },
    importOfFormat(router),
    {
      file: router,
      text: 'host.send(request, this.minVersionOf(',
      replacement: `host.send(request.op === 'calls' && ${isAllowed} ? { ...request, madeUpField: 1 } : request, this.minVersionOf(`,
    },
  ]
}

/** A commit stores its events under another name. */
function newFormOfRuns({ isEarly }: { isEarly: boolean }): Patch[] {
  const writer = 'src/app/model/entity/log/log-writer.ts'
  const runLog = 'src/app/model/workflow/rows/run-log.ts'
  const earlyFormat: Patch[] = [
    importOfFormat(runLog),
    { file: runLog, text: 'commit.runFormat = appFormat()', replacement: 'commit.runFormat = APP_FORMAT' },
  ]
  return [
    importOfFormat(writer),
    {
      file: writer,
      text: 'const value = hasEffects ? this.#encodeWithinLimit(commit, limits) : encode(toStoredCommit(commit))',
      replacement: `const { events, ...others } = commit
        const stored = events && this.runFormat >= APP_FORMAT ? { ...others, madeUpEvents: events } : commit
        const value = hasEffects ? this.#encodeWithinLimit(stored, limits) : encode(toStoredCommit(stored))`,
    },
    {
      file: 'src/app/model/entity/log/commit.ts',
      text: 'else if (!CAUSE_FIELDS.has(field))',
      replacement: `else if (field === 'madeUpEvents') commit.events = stored.madeUpEvents
        else if (!CAUSE_FIELDS.has(field))`,
    },
    ...(isEarly ? earlyFormat : []),
  ]
}

function importOfFormat(file: string): Patch {
  const toSrc = '../'.repeat(file.split('/').length - 2)
  return { file, text: 'import ', replacement: `import { APP_FORMAT } from '${toSrc}common/base/library.js'\nimport ` }
}

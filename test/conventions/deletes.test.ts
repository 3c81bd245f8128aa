import { describe, expect, it } from 'vitest'
import { readSources } from './project.js'

/** Operations that make LevelDB lose keys (google/leveldb#320), and the only file that may use them. */
const banned: readonly { readonly pattern: RegExp; readonly permittedIn: string | null; readonly instead: string }[] = [
  {
    pattern: /\.del\(/,
    permittedIn: 'src/store/storage/leveldb/database.ts',
    instead: 'use src/store/storage/state/delete-scheduler.ts',
  },
  {
    pattern: /\bdb\.remove\(/,
    permittedIn: 'src/store/storage/state/delete-scheduler.ts',
    instead: 'use the delete scheduler, which holds the read barrier',
  },
  {
    pattern: /\blevel\.clear\(|\bdb\.clear\(/,
    permittedIn: null,
    instead: 'delete individual keys through the delete scheduler',
  },
  {
    pattern: /compactRange\(/,
    permittedIn: 'src/store/storage/leveldb/compactor.ts',
    instead: 'use the compactor (decision 0056)',
  },
  {
    pattern: /\b(level|db)\.snapshot\(/,
    permittedIn: null,
    instead: 'records are written once: read them by version',
  },
]

describe('LevelDB deletes', () => {
  it.each(banned)('$pattern is not used outside its permitted file', ({ pattern, permittedIn, instead }) => {
    const violations = readSources('src/store/storage').flatMap(({ path, tree }) =>
      path !== permittedIn && pattern.test(tree.text) ? [`${path}: ${instead}`] : [],
    )
    expect(violations).toEqual([])
  })

  it('each pattern matches its permitted use, so it has not gone stale', () => {
    const sources = new Map(readSources('src/store/storage').map(({ path, tree }) => [path, tree.text]))
    for (const { pattern, permittedIn } of banned)
      if (permittedIn !== null) expect(sources.get(permittedIn)).toMatch(pattern)
  })
})

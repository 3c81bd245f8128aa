import { readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, it } from 'vitest'
import { ServerFixture } from './support.js'

const remove = (...path: string[]) => rmSync(join(...path), { recursive: true })

function removeSegments(root: string): void {
  for (const name of readdirSync(join(root, 'wal'))) remove(root, 'wal', name)
}

describe.concurrent('the very next write is not acknowledged, and reads continue', () => {
  const fixtures: ServerFixture[] = []
  afterAll(() => Promise.all(fixtures.map((fixture) => fixture.clear())))

  const cases: [string, number, (root: string) => void][] = [
    ['the directory of the only node is deleted', 1, (root) => remove(root)],
    ['its WAL segments are deleted', 1, removeSegments],
    ['its wal/ is moved away', 1, (root) => renameSync(join(root, 'wal'), `${root}.wal`)],
    ['its state/ is deleted', 1, (root) => remove(root, 'state')],
    ['its node.json is deleted', 1, (root) => remove(root, 'node.json')],
    ['the directories of all three nodes are deleted', 3, (root) => remove(root)],
  ]
  it.for(cases)('if %s', async ([, count, damage], { expect }) => {
    const fixture = new ServerFixture()
    fixtures.push(fixture)
    const nodes = await fixture.cluster(count)
    const db = await fixture.connect(nodes)
    await db.put('a', 1)
    for (const { directory } of nodes) damage(directory)
    // The periodic check may have come first, and the write is then refused before it is logged.
    await expect(db.put('b', 1, { timeout: '2s' })).rejects.toMatchObject({
      code: expect.stringMatching(/^(OUTCOME_UNKNOWN|DISK_FULL)$/),
    })
    await expect(db.put('c', 1)).rejects.toThrow('were deleted or replaced')
    expect(await db.get('a')).toBe(1)
  })
})

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import { BackupCatalog, type BackupInfo, backupId, parseFileName } from '../../../src/server/backup/catalog.js'

const VERSIONS = Array.from({ length: 24 }, (_, at) => at as Version)
const backup = fc
  .record({
    kind: fc.constantFrom('full', 'incremental', 'changes'),
    from: fc.nat(15),
    length: fc.integer({ min: 1, max: 5 }),
  })
  .map(({ kind, from, length }) => ({
    kind,
    from: kind === 'full' ? 0 : from,
    to: from + length,
    cluster: 'c'.repeat(32),
  }))
const backupSets = fc
  .array(backup, { maxLength: 14, size: 'max' })
  .map((all) => all.map((each, at) => ({ ...each, nonce: String(at).padStart(8, '0') }) as BackupInfo))

/** A reference implementation that follows the definition of the three kinds of backup. */
function isCovered(all: readonly BackupInfo[], version: number): boolean {
  const hasSnapshot = (at: number): boolean =>
    all.some(({ kind, from, to }) => to === at && (kind === 'full' || (kind === 'incremental' && hasSnapshot(from))))
  const isChange = all.some(({ kind, from, to }) => kind === 'changes' && from < version && version <= to)
  return hasSnapshot(version) || (isChange && isCovered(all, version - 1))
}

it('the catalog finds exactly the restorable versions of any set of backups, with a gapless plan for each', async () => {
  await fc.assert(
    fc.property(backupSets, (all) => {
      const catalog = new BackupCatalog(all.map((each) => parseFileName(`${backupId(each)}.json`)!))
      const covered = VERSIONS.filter((version) => catalog.covers(version))
      expect(covered).toEqual(VERSIONS.filter((version) => isCovered(all, version)))
      for (const version of covered) {
        const steps = catalog.plan(version)
        expect(steps.map(({ backup }) => backup.kind[0]).join('')).toMatch(/^fi*c*$/)
        expect([...steps.map(({ after }) => after), version]).toEqual([0, ...steps.map(({ upTo }) => upTo)])
        expect(steps.filter(({ backup, after, upTo }) => after < backup.from || upTo > backup.to)).toEqual([])
      }
    }),
    { numRuns: 1_000 },
  )
})

it('pruning keeps all later versions restorable, and orphans no snapshot even if interrupted', async () => {
  await fc.assert(
    fc.property(backupSets, fc.constantFrom(...VERSIONS), (all, from) => {
      const catalog = new BackupCatalog(all)
      const obsolete = catalog.obsoleteAt(from)
      for (let kept = obsolete.length; kept >= 0; kept--) {
        const remaining = new BackupCatalog(all.filter((each) => !obsolete.slice(kept).includes(each)))
        const later = (of: BackupCatalog) => VERSIONS.filter((version) => version >= from && of.covers(version))
        expect(later(remaining)).toEqual(later(catalog))
        const orphaned = remaining.orphans.filter((each) => !catalog.orphans.includes(each))
        // An interrupted prune may orphan 'changes' backups: with two continuous jobs, those of one can build on those
        // of the other.
        expect(orphaned.filter(({ kind }) => kept === 0 || kind !== 'changes')).toEqual([])
      }
    }),
    { numRuns: 1_000 },
  )
})

import fc from 'fast-check'
import { expect, it } from 'vitest'
import { Catalog, idOf, type Layer, layerOfFile } from '../../../src/server/backup/layers.js'
import type { Version } from '../../../src/common/base/ids.js'

const VERSIONS = Array.from({ length: 24 }, (_, at) => at as Version)
const layer = fc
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
const layers = fc
  .array(layer, { maxLength: 14, size: 'max' })
  .map((all) => all.map((each, at) => ({ ...each, nonce: String(at).padStart(8, '0') }) as Layer))

/** By the definition of the kinds. */
function isCovered(all: readonly Layer[], version: number): boolean {
  const isPicture = (at: number): boolean =>
    all.some(({ kind, from, to }) => to === at && (kind === 'full' || (kind === 'incremental' && isPicture(from))))
  const isChange = all.some(({ kind, from, to }) => kind === 'changes' && from < version && version <= to)
  return isPicture(version) || (isChange && isCovered(all, version - 1))
}

it('any set of layers covers what follows from them, and has a plan without gaps for it', () => {
  fc.assert(
    fc.property(layers, (all) => {
      const catalog = new Catalog(all.map((each) => layerOfFile(`${idOf(each)}.json`)!))
      const covered = VERSIONS.filter((version) => catalog.covers(version))
      expect(covered).toEqual(VERSIONS.filter((version) => isCovered(all, version)))
      for (const version of covered) {
        const steps = catalog.plan(version)
        expect(steps.map(({ layer }) => layer.kind[0]).join('')).toMatch(/^fi*c*$/)
        expect([...steps.map(({ after }) => after), version]).toEqual([0, ...steps.map(({ upTo }) => upTo)])
        expect(steps.filter(({ layer, after, upTo }) => after < layer.from || upTo > layer.to)).toEqual([])
      }
    }),
    { numRuns: 1_000 },
  )
})

it('pruning keeps every later moment, and every picture whole wherever it stops', () => {
  fc.assert(
    fc.property(layers, fc.constantFrom(...VERSIONS), (all, from) => {
      const catalog = new Catalog(all)
      const obsolete = catalog.obsoleteAt(from)
      for (let kept = obsolete.length; kept >= 0; kept--) {
        const left = new Catalog(all.filter((each) => !obsolete.slice(kept).includes(each)))
        const later = (of: Catalog) => VERSIONS.filter((version) => version >= from && of.covers(version))
        expect(later(left)).toEqual(later(catalog))
        const orphaned = left.orphans.filter((each) => !catalog.orphans.includes(each))
        // Of two followers, the changes of one may have built on those of the other.
        expect(orphaned.filter(({ kind }) => kept === 0 || kind !== 'changes')).toEqual([])
      }
    }),
    { numRuns: 1_000 },
  )
})

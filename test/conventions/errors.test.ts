import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { errorCatalogue, errorCodes } from '../../src/common/base/errors.js'
import { filesUnder, root } from './project.js'

const [errorsSection, retriesSection, rejectionsSection] = readFileSync(
  join(root, 'docs/reference/errors.md'),
  'utf8',
).split(/## Which errors to retry|## Rejections/)

/** The rows of the table in a section of docs/reference/errors.md, by code. */
function documentedRows(section: string): Map<string, string[]> {
  const rows = new Map<string, string[]>()
  for (const line of section.split('\n')) {
    const cells = line.split('|').map((cell) => cell.trim().replace(/`/g, ''))
    if (cells[1] !== undefined && /^[A-Z_]+$/.test(cells[1])) rows.set(cells[1], cells.slice(2, -1))
  }
  return rows
}

describe('docs/reference/errors.md', () => {
  const rows = documentedRows(errorsSection!)
  const retryRows = documentedRows(retriesSection!)

  it.each(errorCodes)('%s matches its entry in the error catalog', (code) => {
    const entry = errorCatalogue[code]
    const [meaning, action] = rows.get(code) ?? []
    const [applied, grpc, retry, exit] = retryRows.get(code) ?? []
    expect({ applied, grpc, retry, exit }).toEqual({
      applied: entry.mayHaveBeenApplied,
      grpc: entry.grpc,
      retry: entry.retry,
      exit: String(entry.exit),
    })
    expect(meaning?.length).toBeGreaterThan(10)
    expect(action?.length).toBeGreaterThan(5)
  })

  it('documents no code that does not exist', () => {
    expect(
      [...rows.keys(), ...retryRows.keys()].filter((code) => !(errorCodes as readonly string[]).includes(code)),
    ).toEqual([])
  })

  it('lists exactly the built-in rejections', () => {
    const documented = [...documentedRows(rejectionsSection!).keys()]
    expect(documented.sort()).toEqual(builtInRejections().sort())
  })
})

/** The codes with which src/app creates a `RejectedError`, outside of comments. */
function builtInRejections(): string[] {
  const creation = /(?:new RejectedError\(|\brejection\(|\breject\(|rejected: )\s*'([A-Z_]+)'/g
  const codes = filesUnder('src/app', '.ts').flatMap((path) => {
    const code = readFileSync(join(root, path), 'utf8').replaceAll(/\/\*\*.*?\*\//gs, '')
    return [...code.matchAll(creation)].map((match) => match[1]!)
  })
  return [...new Set(codes)]
}

// A record has no status of its own: it is current for as long as its file exists, and is deleted when it is withdrawn.
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

const FOLDER = 'docs/internals/decisions'
const records = filesUnder(FOLDER, '.md')
  .map((path) => basename(path))
  .filter((name) => name !== 'README.md')
const sections = readFileSync(join(root, FOLDER, 'README.md'), 'utf8').split(/^## /m)

/** The records that some sections of the index list, as `- [0001](0001-disk-layout.md)`. */
function entriesOf(texts: readonly string[]): { number: string; file: string }[] {
  const matches = texts.flatMap((text) => [...text.matchAll(/^- \[(\d+)\]\((.+?)\)/gm)])
  return matches.map(([, number, file]) => ({ number: number!, file: file! }))
}

describe('the index of decisions', () => {
  const isWithdrawn = (section: string) => section.startsWith('Withdrawn')
  const current = entriesOf(sections.filter((section) => !isWithdrawn(section)))

  it('lists each current record once, under a topic', () => {
    expect(current.map(({ file }) => file).sort()).toEqual(records)
  })

  it('lists no current record under "Withdrawn"', () => {
    expect(entriesOf(sections.filter(isWithdrawn))).toEqual([])
  })

  it('gives each record the number of its file, and no number twice', () => {
    const numbers = new Set(current.map(({ number }) => number))
    expect([...numbers]).toEqual(current.map(({ file }) => file.slice(0, 4)))
  })
})

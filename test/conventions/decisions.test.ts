// A record has no status of its own: it is current for as long as its file exists, and is deleted when it is withdrawn.
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

const FOLDER = 'docs/internals/decisions'
const records = filesUnder(FOLDER, '.md')
  .map((path) => basename(path))
  .filter((name) => name !== 'README.md')
const index = readFileSync(join(root, FOLDER, 'README.md'), 'utf8')
/** The records that the index lists, as `- [0001](0001-disk-layout.md)`. */
const current = [...index.matchAll(/^- \[(\d+)\]\((.+?)\)/gm)].map(([, number, file]) => ({
  number: number!,
  file: file!,
}))

describe('the index of decisions', () => {
  it('lists each current record once, under a topic', () => {
    expect(current.map(({ file }) => file).sort()).toEqual(records)
  })

  it('gives each record the number of its file, and no number twice', () => {
    const numbers = new Set(current.map(({ number }) => number))
    expect([...numbers]).toEqual(current.map(({ file }) => file.slice(0, 4)))
  })
})

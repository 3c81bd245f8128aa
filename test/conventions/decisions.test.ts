// A record has no status of its own: it is current for as long as its file exists, and is deleted when it is withdrawn.
import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { pages, readText } from './pages.js'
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

/** A citation has one number or a list of them, and may continue on the next line of a comment. */
const CITATION = /\bdecisions?[\s*/]+\d{4}\b(?:(?:,|[\s*/]+and)[\s*/]+\d{4}\b)*/gi

describe('the citations of decisions', () => {
  it('name only records that exist', () => {
    const sources = globSync(
      ['*.js', '{bench,cli,examples,jepsen-like-tests,site,src,test,tools}/**/*.{ts,tsx,js,mjs}'],
      {
        cwd: root,
        exclude: ['**/node_modules', '**/dist'],
      },
    )
    const cited = [...pages, ...sources].flatMap((file) => {
      const citations = readText(file).match(CITATION) ?? []
      return citations.flatMap((citation) => citation.match(/\d{4}/g)!).map((number) => ({ file, number }))
    })
    const numbers = new Set(records.map((name) => name.slice(0, 4)))
    expect(cited.length).toBeGreaterThan(100)
    expect(cited.filter(({ number }) => !numbers.has(number))).toEqual([])
  })
})

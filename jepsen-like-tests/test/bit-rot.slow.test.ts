import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { CORRUPTION_MODES, corruptContent, corruptFile, largestOfKind, listNodeFiles } from '../faults/bit-rot.js'
import { casesOf, ROUNDS } from '../runs/rot-cases.js'

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'holdfast-bit-rot-'))
  await mkdir(join(directory, 'wal'))
  await writeFile(
    join(directory, 'wal', '0000000001.seg'),
    Buffer.concat([Buffer.alloc(100, 'abc'), Buffer.alloc(400)]),
  )
})
afterEach(() => rm(directory, { recursive: true }))

describe('bit rot', () => {
  it('changes one written bit at each position, or truncates the file to half its size', async () => {
    const path = join(directory, 'wal', '0000000001.seg')
    const original = await readFile(path)
    const changed: number[][] = []
    for (const mode of CORRUPTION_MODES) {
      await writeFile(path, original)
      const [file] = await listNodeFiles(directory)
      await corruptFile(directory, file!, mode)
      const bytes = await readFile(path)
      changed.push([bytes.length, ...[...bytes.keys()].filter((index) => bytes[index] !== original[index])])
    }
    expect(changed).toEqual([[500, 0], [500, 50], [500, 99], [50]])
  })

  it('finds a file by its content', async () => {
    expect(await corruptContent(directory, 'WAL segment', 'cabc')).toBe('wal/0000000001.seg byte 4')
    expect(await corruptContent(directory, 'WAL segment', 'nowhere')).toBeNull()
  })

  it('rejects unknown kinds of files, and ignores files that were moved aside', async () => {
    await mkdir(join(directory, 'aside-1', 'wal'), { recursive: true })
    await writeFile(join(directory, 'aside-1', 'wal', 'anything'), 'x')
    expect(await listNodeFiles(directory)).toHaveLength(1)
    await writeFile(join(directory, 'novelty'), 'x')
    await expect(listNodeFiles(directory)).rejects.toThrow('novelty is an unknown kind of file')
  })
})

describe('bit rot cases', () => {
  it('cover every file kind, corruption mode and stop signal, including the corruption record', () => {
    const both = { path: 'FORMAT', kind: 'FORMAT', bytes: 11 }
    const clean = { path: 'CLEAN', kind: 'shutdown marker', bytes: 31 }
    const empty = { path: 'state/LOCK', kind: 'LevelDB lock', bytes: 0 }
    const cases = casesOf({ SIGTERM: [both, clean, empty], SIGKILL: largestOfKind([both, empty]) })
    const counts = new Map<string, number>()
    for (const { kind, signal } of cases) counts.set(`${kind} ${signal}`, (counts.get(`${kind} ${signal}`) ?? 0) + 1)
    expect([...counts]).toEqual([
      ['corruption record SIGKILL', 4],
      ['FORMAT SIGTERM', 4],
      ['FORMAT SIGKILL', 4],
      ['shutdown marker SIGTERM', 4],
    ])
  })

  it('let at most one node per round lose everything; the others lose nothing', () => {
    const harmless = ['peers.json', 'shutdown marker', 'LevelDB info log', 'LOCK']
    for (const round of ROUNDS) {
      const losing = round.filter(({ kind, mode }) => mode !== 'value' && !harmless.includes(kind))
      expect(losing.length).toBeLessThanOrEqual(1)
      expect(new Set(round.map(({ kind }) => kind)).size).toBe(3)
      expect([0, 3]).toContain(round.filter(({ mode }) => mode === 'value').length)
    }
  })
})

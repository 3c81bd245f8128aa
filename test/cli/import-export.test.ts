import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { KeySample } from '../../cli/data/sampling.js'
import type { Entry, ScanOptions } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { CliHarness } from './harness.js'

let cli = new CliHarness()
let folder = ''
beforeEach(() => {
  cli = new CliHarness()
  folder = mkdtempSync(join(tmpdir(), 'holdfast-import-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

const rowsFile = (lines: readonly unknown[]) => {
  const file = join(folder, 'rows.jsonl')
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  return file
}

const VALUES = [
  { key: 'text', value: 'héllo\nworld', codec: 'utf8' },
  { key: 'bytes', value: { $bytes: 'AAH/' }, codec: 'bytes' },
  { key: { $bytes: '/wA=' }, value: 'under a key that is no text', codec: 'utf8' },
  { key: ['user', 7, { $bigint: '9007199254740993' }], value: { a: [1, null, { $bigint: '1' }] }, codec: 'msgpack' },
  { key: ['odd'], value: { $number: 'NaN' }, codec: 'msgpack' },
  { key: ['form'], value: { $object: { $bytes: 'not bytes' } }, codec: 'msgpack' },
  { key: ['json'], value: { b: true }, codec: 'json' },
]

describe('export and import', () => {
  it('preserve keys, values and codecs', async () => {
    await cli.run(['import', rowsFile(VALUES)])
    const exported = await cli.run(['export'])
    const other = new CliHarness()
    expect((await other.run(['import'], exported.out)).exit).toBe(0)
    expect((await other.run(['export'])).out).toBe(exported.out)
    const byKey = (rows: readonly unknown[]) => rows.map((row) => JSON.stringify(row)).sort()
    expect(byKey(exported.json)).toEqual(byKey(VALUES))
    expect(exported.err).toMatch(/^7 rows in /)
  })

  it('continue if a value does not match its codec, or a tuple key is not a valid tuple', async () => {
    const broken = [
      { key: 'a', bytes: Buffer.from('{not json').toString('base64'), codec: 'json' },
      { key: 'b', value: 1, codec: 'json' },
      { key: { $stored: 'AAAAET8=' }, value: 1, codec: 'msgpack' },
    ]
    expect((await cli.run(['import', rowsFile(broken)])).exit).toBe(0)
    expect((await cli.run(['export'])).json).toEqual(broken)
    const { json } = await cli.run(['scan', '--json'])
    expect(json).toMatchObject([
      { key: 'a', bytes: 'e25vdCBqc29u', codec: 'json' },
      { key: 'b', value: 1 },
      { key: { $stored: 'AAAAET8=' }, value: 1 },
    ])
    expect((await cli.run(['get', 'a'])).out).toBe('{"$bytes":"e25vdCBqc29u"}\n')
    expect((await cli.run(['get', '{"$stored":"AAAAET8="}'])).out).toBe('1\n')
  })

  it('two simultaneous exports into one file are both complete, and one of them remains', async () => {
    const large = Array.from({ length: 20 }, (_, index) => ({ key: `k${index}`, value: 'x'.repeat(20_000) }))
    await cli.run(['import', rowsFile(large)])
    const file = join(folder, 'out.jsonl')
    const exports = await Promise.all([1, 2, 3].map(() => cli.run(['export', '-o', file])))
    expect(exports.map(({ exit }) => exit)).toEqual([0, 0, 0])
    expect(readFileSync(file, 'utf8')).toBe((await cli.run(['export'])).out)
    expect(readdirSync(folder).sort()).toEqual(['out.jsonl', 'rows.jsonl'])
  })

  it('export string and tuple keys from one snapshot, despite concurrent writes', async () => {
    await cli.run([
      'import',
      rowsFile([
        { key: 'a', value: 1 },
        { key: ['a'], value: 1 },
      ]),
    ])
    const { scan } = cli.cluster
    cli.cluster.scan = async function* <T>(options?: ScanOptions) {
      for await (const entry of scan.call(cli.cluster, options)) {
        for (const key of ['b', ['b']]) await cli.cluster.put(key, 2)
        yield entry as Entry<T>
      }
    }
    const { json } = await cli.run(['export'])
    expect(json).toMatchObject([{ key: 'a' }, { key: ['a'] }])
  })

  it('export one key type to a file', async () => {
    await cli.run(['import', rowsFile(VALUES)])
    const file = join(folder, 'out.jsonl')
    expect((await cli.run(['export', '--key-type', 'raw', '-o', file])).exit).toBe(0)
    expect(readFileSync(file, 'utf8').trim().split('\n')).toHaveLength(3)
  })

  describe('over an existing file', () => {
    let file: string
    beforeEach(async () => {
      const large = { key: 'large', value: 'x'.repeat(100_000), codec: 'utf8' }
      await cli.run(['import', rowsFile([...VALUES, large])])
      file = join(folder, 'out.jsonl')
      writeFileSync(file, 'older', { mode: 0o600 })
    })

    it('a failed export leaves the old file, and no temporary one', async () => {
      const { scan } = cli.cluster
      cli.cluster.scan = async function* <T>(options?: ScanOptions) {
        yield* scan.call(cli.cluster, options) as AsyncGenerator<Entry<T>>
        throw new HoldfastError('UNAVAILABLE', 'nobody there')
      }
      expect((await cli.run(['export', '-o', file])).exit).toBe(3)
      expect(readFileSync(file, 'utf8')).toBe('older')
      expect(readdirSync(folder).sort()).toEqual(['out.jsonl', 'rows.jsonl'])
    })

    it('an export replaces the target of a symbolic link, and keeps its mode', async () => {
      const link = join(folder, 'link.jsonl')
      symlinkSync(file, link)
      expect((await cli.run(['export', '-o', link])).exit).toBe(0)
      expect(readFileSync(file, 'utf8').trim().split('\n')).toHaveLength(VALUES.length + 1)
      expect(statSync(file).mode & 0o777).toBe(0o600)
      expect(readdirSync(folder).sort()).toEqual(['link.jsonl', 'out.jsonl', 'rows.jsonl'])
    })
  })

  it('a device is written directly, not replaced', async () => {
    expect((await cli.run(['export', '-o', '/dev/null'])).exit).toBe(0)
    expect(statSync('/dev/null').isFile()).toBe(false)
  })

  it('a file that cannot be written is an error that names it', async () => {
    const { exit, err } = await cli.run(['export', '-o', join(folder, 'missing', 'out.jsonl')])
    expect(err).toContain(join(folder, 'missing', 'out.jsonl'))
    expect(exit).toBe(2)
  })
})

describe('import', () => {
  const many = Array.from({ length: 1_000 }, (_, index) => ({ key: ['k', index], value: index }))

  it('uses msgpack for rows without a codec, and reports rows and rate', async () => {
    const { json } = await cli.run(['import', rowsFile(many), '--json'])
    expect(json).toMatchObject([{ rows: 1_000 }])
    expect([...cli.cluster.rows.values()].every((entry) => entry.codec === 'msgpack')).toBe(true)
  })

  it('skips lines that contain only white space', async () => {
    const input = '   \n{"key":"a","value":1}\n\t\r\n{"key":"b","value":2}\n '
    expect((await cli.run(['import', '--json'], input)).json).toMatchObject([{ rows: 2 }])
  })

  it('limits the number of rows that are written at once', async () => {
    let open = 0
    let openMax = 0
    cli.cluster.put = async () => {
      open += 1
      openMax = Math.max(openMax, open)
      await new Promise((resolve) => setImmediate(resolve))
      open -= 1
      return { version: 1 }
    }
    await cli.run(['import', rowsFile(many), '--concurrency', '16'])
    expect({ open, openMax }).toEqual({ open: 0, openMax: 16 })
  })

  it('distinguishes integers that are equal as doubles, in keys and values', async () => {
    const ids = ['1234567890123456781', '1234567890123456782', '1234567890123456783']
    const { json } = await cli.run(
      ['import', '--json'],
      ids.map((id) => `{"key":["user",${id}],"value":${id}}\n`).join(''),
    )
    expect(json).toMatchObject([{ rows: 3, replaced: 0 }])
    expect((await cli.run(['export'])).json).toEqual(
      ids.map((id) => ({ key: ['user', { $bigint: id }], value: { $bigint: id }, codec: 'msgpack' })),
    )
    expect((await cli.run(['get', `["user",${ids[1]}]`, '--json'])).json).toMatchObject([
      { value: { $bigint: ids[1] } },
    ])
    await cli.run(['put', 'a', `{"id": ${ids[0]}}`, '--codec', 'json'])
    expect((await cli.run(['get', 'a'])).out).toBe(`{"id": ${ids[0]}}\n`)
  })

  it('if two rows have the same key, the later one wins', async () => {
    const twice = Array.from({ length: 100 }, (_, index) => ({ key: `k${index % 3}`, value: index }))
    let delay = 10
    const put = cli.cluster.put.bind(cli.cluster)
    // Earlier puts take longer than later ones.
    cli.cluster.put = async (key, value, options) => {
      for (let turn = delay--; turn > 0; turn -= 1) await Promise.resolve()
      return put(key, value, options)
    }
    expect((await cli.run(['import', rowsFile(twice)])).err).toMatch(
      /^97 rows replaced an earlier row with the same key/,
    )
    expect(await Promise.all(['k0', 'k1', 'k2'].map((key) => cli.cluster.get(key)))).toEqual([99, 97, 98])
  })

  it.each([
    ['[1]', /line 2: expected an object/],
    ['{"value":1}', /line 2: there is no "key"/],
    ['{"key":"a"}', /line 2: there is no "value"/],
    ['{"key":"a","value":1,"codec":"xml"}', /line 2: unknown codec "xml"/],
    ['{"key":{"a":1},"value":1}', /line 2: .*is not a key/],
    ['{"key":"a",', /line 2: /],
    [
      '{"key":"a","value":0.12345678901234567890}',
      /line 2: 0\.12345678901234567890 would be rounded to 0\.1234567890123/,
    ],
    ['{"key":"a","value":1234567890123456789012}', /line 2: codec msgpack cannot hold a bigint of over 64 bits/],
    ['{"key":"a","key":"b","value":1}', /line 2: "key" occurs twice/],
    ['{"key":"a","value":[{"a":1,"\\u0061":2}]}', /line 2: "a" occurs twice/],
    ['{"key":"a","value":1,"ttl":5}', /line 2: unknown member "ttl"/],
    ['{"key":"a","value":1,"bytes":"AA=="}', /line 2: there are both/],
    ['{"key":"a","bytes":"?"}', /line 2: the value is not base64/],
    [Uint8Array.of(0x22, 0xff, 0x22), /line 2 of standard input is not UTF-8/],
  ])('rejects %s and gives its line number', async (line, message) => {
    const lines = ['{"key":"good","value":1}\n', line, '\n'].map((each) => Buffer.from(each))
    const { exit, err } = await cli.run(['import'], lines)
    expect(err).toMatch(message)
    expect(err).toMatch(/1 rows were written before/)
    expect(exit).toBe(2)
  })

  it('stops at the first failed batch, and reports its first line and the error code', async () => {
    const batch = cli.cluster.batch.bind(cli.cluster)
    let calls = 0
    cli.cluster.batch = (puts) => {
      calls += 1
      return calls === 3 ? Promise.reject(new HoldfastError('DISK_FULL', 'no space')) : batch(puts)
    }
    const { exit, err } = await cli.run(['import', rowsFile(many), '--concurrency', '4'])
    const { size } = cli.cluster.rows
    expect(err).toContain(`line ${size + 1}: no space. ${size} rows were written before the import stopped (DISK_FULL)`)
    expect(exit).toBe(3)
    expect(calls).toBe(3)
  })
})

describe('a sample of keys', () => {
  it('is close to the true quantiles of an input larger than the sample', () => {
    const sample = new KeySample()
    const COUNT = 100_000
    for (let index = 0; index < COUNT; index += 1) sample.add([index])
    const splitPoints = sample.splitKeys(4).map((key) => (key as [number])[0] / COUNT)
    for (const [index, cut] of splitPoints.entries()) expect(Math.abs(cut - (index + 1) / 4)).toBeLessThan(0.02)
  })

  it('gives split keys that are only the beginnings of its keys', () => {
    const sample = new KeySample()
    for (const name of ['ann', 'bob', 'zoe', 'émile']) sample.add(`users/${name}@example.org`)
    expect(sample.splitKeys(4)).toEqual(['users/b', 'users/z', 'users/é'])
  })

  it('gives no split keys if it is empty or all keys are equal', () => {
    const sample = new KeySample()
    expect(sample.splitKeys(3)).toEqual([])
    for (let count = 0; count < 10; count += 1) sample.add('same')
    expect(sample.splitKeys(3)).toEqual([])
  })
})

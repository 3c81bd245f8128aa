import { describe, expect, it } from 'vitest'
import { type RowLayout, readCalls } from '../../../cli/calls/call-file.js'
import { decode } from '../../../src/app/model/entity/values/values.js'

async function read(input: string | Uint8Array, layout: Partial<RowLayout> = {}) {
  async function* inPieces(): AsyncGenerator<Uint8Array> {
    const bytes = Buffer.from(input)
    const size = bytes.length > 1_000 ? 10_000 : 3
    for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
  }
  const calls = readCalls(inPieces(), 'file', { idField: 'id', argFields: undefined, leadingArgs: [], ...layout })
  return Array.fromAsync(calls, ({ row, id, args }) => ({ row, id, args: decode<unknown[]>(args) }))
}

describe('a file of calls', () => {
  it.each([
    ['commas', 'id,name,cents\n007,Zoë,"1,50"\n'],
    ['a byte order mark and CRLF', '\ufeffid,name,cents\r\n007,Zoë,"1,50"\r\n'],
    ['CR, and no last line end', 'id,name,cents\r007,Zoë,"1,50"'],
    ['semicolons', 'name;cents;id\nZoë;1,50;007\n'],
    ['quoted semicolons', '"id";"name";"cents"\n"007";"Zoë";"1,50"\n'],
    ['tabs', 'id\tname\tcents\n007\tZoë\t1,50\n'],
    ['a declared delimiter', 'sep=|\r\nid|name|cents\r\n007|Zoë|1,50\r\n'],
    ['empty rows and columns', ';;;;\n;id;name ;cents;\n\n;007;Zoë;1,50;\n;;;;\n'],
    ['JSON Lines', '{"id":"007","name":"Zoë","cents":"1,50"}\n'],
    ['a JSON array', '\ufeff [{"id":"007",\n"name":"Zoë","cents":"1,50"}]'],
  ])('can have %s', async (_, text) => {
    expect(await read(text)).toEqual([{ row: expect.any(Number), id: '007', args: [{ name: 'Zoë', cents: '1,50' }] }])
  })

  it('numbers rows as a spreadsheet does, and keeps the text of cells', async () => {
    expect(await read('id,note\r\na,"two\r\nlines"\r\n\r\nb, =1 \r\nc,\r\n', { argFields: ['note'] })).toEqual([
      { row: 2, id: 'a', args: ['two\r\nlines'] },
      { row: 4, id: 'b', args: [' =1 '] },
      { row: 5, id: 'c', args: [''] },
    ])
  })

  it('keeps the digits and types of JSON', async () => {
    const text = '{"id":12345678901234567890,"n":9007199254740993,"at":{"$date":"2027-01-31T00:00:00Z"}}'
    const args = [{ n: 9007199254740993n, at: new Date('2027-01-31') }]
    expect(await read(text)).toEqual([{ row: 1, id: '12345678901234567890', args }])
  })

  it.each<[string, Partial<RowLayout>, unknown[]]>([
    ['id\na\n', {}, []],
    ['id,x,y\na,1,2\n', { argFields: ['y', 'x'], leadingArgs: [0] }, [0, '2', '1']],
    ['id,x\na,1\n', { argFields: [] }, []],
    ['id,key\n1,a\n', { idField: 'key' }, [{ id: '1' }]],
  ])('makes the arguments of %j with %j', async (text, layout, args) => {
    expect(await read(text, layout)).toEqual([{ row: 2, id: 'a', args }])
  })

  it.each<[string | Uint8Array, RegExp]>([
    ['', /file is empty/],
    ['Customers 2027\nid,name\na,Ann\n', /"Customers 2027", which has no column "id"/],
    ['id,name,name\na,b,c\n', /row 1: two columns are named "name"/],
    ['id, name\na, Ann\n', /row 1: the column " name" begins with a space/],
    ['id,cents\na,1,50\n', /row 2: the cell "50" is in no column/],
    ['id,name\na\n', /row 2: it ends before the column "name"/],
    ['id,name\na,Ann\nid,name\n', /row 3: it repeats the header/],
    ['id,name\n,Ann\n', /row 2: the id is ""/],
    ['id,name\na ,Ann\n', /row 2: the id is "a "/],
    ['id,name\n1.23457E+11,Ann\n', /row 2: .*format the column as text/],
    ["id\n'-1\n", /row 2: .*no apostrophe/],
    ['id,cents\na,1\nTotal,1\n', /row 3: .*no row of sums/],
    ['id,name\na,"Ann\nb,Bob\n', /not valid CSV/],
    [Buffer.from('id,name\na,Zoë\n', 'latin1'), /not UTF-8/],
    [Buffer.from('\ufeffid\tname\n', 'utf16le'), /not UTF-8/],
    ['{"id":"a"}\n{"key":"b"}', /line 2: there is no field "id"/],
    ['["ann"]', /line 1: expected an object for each call/],
    ['{"id":1.5}', /line 1: the id is 1.5/],
    ['{"id":"a","id":"b"}', /line 1: /],
  ])('is refused if it is %j', async (input, message) => {
    await expect(read(input)).rejects.toThrow(message)
  })

  it('is refused if it stops being UTF-8 long after its beginning', async () => {
    const text = `id,name\n${`a,${'n'.repeat(1_000)}\n`.repeat(100)}b,Zoë\n`
    await expect(read(Buffer.from(text, 'latin1'))).rejects.toThrow(/not UTF-8/)
  })
})

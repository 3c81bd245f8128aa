import { describe, expect, it } from 'vitest'
import { pageOf } from '../../src/client/scans/pages.js'
import type { Span } from '../../src/common/base/descriptor.js'
import type { Key, Version } from '../../src/common/base/ids.js'

const key = (text: string) => text as Key
const range: Span = { start: key('c'), end: key('m') }
const version = 7 as Version
const PAGE = { kind: 'scan', limit: 1, keysOnly: false, bytesMax: 1, at: null } as const

function page(requested: { start: string; end: string; reverse: boolean }, next: string | null) {
  return pageOf(
    { ...PAGE, start: key(requested.start), end: key(requested.end), reverse: requested.reverse },
    { kind: 'page', id: 1, version, rows: [], next: next === null ? null : key(next) },
    range,
  )
}

describe('the next page of a scan', () => {
  it('begins where this one ends, even if this one was empty', () => {
    expect(page({ start: 'd', end: 'z', reverse: false }, 'e')).toMatchObject({ resume: 'e', version, range })
    expect(page({ start: 'a', end: 'm', reverse: true }, 'e')).toMatchObject({ resume: 'e', version, range })
  })

  it('belongs to the next range if this one was the last of its range', () => {
    expect(page({ start: 'd', end: 'z', reverse: false }, null)).toMatchObject({ resume: 'm' })
    expect(page({ start: 'a', end: 'm', reverse: true }, null)).toMatchObject({ resume: 'c' })
  })

  it('is rejected if the reply would cause an endless loop', () => {
    expect(page({ start: 'd', end: 'z', reverse: false }, 'd')).toBeNull()
    expect(page({ start: 'a', end: 'm', reverse: true }, 'm')).toBeNull()
  })
})

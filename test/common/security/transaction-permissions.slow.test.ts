import { afterAll, beforeAll, expect, it } from 'vitest'
import { TlsFixture } from './fixture.js'

const fixture = new TlsFixture()

beforeAll(async () => {
  await fixture.start(1, { ann: ['write:a*', 'write:q*'] })
  await fixture.root.cluster.split('m')
})
afterAll(() => fixture.clear())

it('a transaction across ranges writes nothing if one key is outside its permissions', async () => {
  const db = await fixture.as('user-ann')
  const putAll = (keys: string[], value: number) =>
    db.transaction((tx) => {
      for (const key of keys) tx.put(key, value)
    })
  await putAll(['a', 'q'], 1)
  for (const keys of ['baq', 'abq', 'aqz']) {
    await expect(putAll([...keys], 2)).rejects.toMatchObject({ code: 'PERMISSION_DENIED', mayHaveBeenApplied: false })
  }
  expect(await fixture.root.getMany(['a', 'b', 'q', 'z'])).toEqual([1, undefined, 1, undefined])
})

import { describe, expect, it } from 'vitest'
import { Lines, Paid, Wallet, withHost } from './wallets.js'

describe('rows on a host', () => {
  it('are written, read, expired and deleted with their entity', () =>
    withHost([Wallet], async ({ cluster, app }) => {
      const wallet = app.entity(Wallet, 'a')
      expect(await wallet.pay([{ id: 'x', cents: 1 }])).toEqual([1])
      expect(
        await wallet.pay([
          { id: 'x', cents: 1 },
          { id: 'y', cents: 2 },
        ]),
      ).toEqual([2])
      expect((await app.index(Wallet, Lines).scanPage({ prefix: ['a'] })).rows.map(({ cents }) => cents)).toEqual([
        1, 2,
      ])
      await wallet.audit(2, 10)
      await cluster.clock.sleep('61s')
      expect(await wallet.audited()).toEqual([2])
      expect(await app.index(Wallet, Paid).count({ prefix: ['a'] })).toBe(0)
      await wallet.close()
      expect(await Array.fromAsync(app.index(Wallet, Lines).scan({ prefix: ['a'] }))).toEqual([])
    }))
})

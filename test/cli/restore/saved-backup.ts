/** A backup that Holdfast 0.7.0 has taken of the shop, with the one tenant `old`. */
import assert from 'node:assert/strict'
import { startShop } from './shop.js'
import { addTenant } from './tenants.js'

export const SAVED_BACKUP = 'test/cli/restore/backup-0.7.0'

export async function writeFixture(): Promise<void> {
  const shop = await startShop()
  try {
    await addTenant(shop, 'old')
    const { exit, err } = await shop.holdfast(`backup create ${SAVED_BACKUP}`)
    assert.equal(exit, 0, err)
  } finally {
    await shop.stop()
  }
}

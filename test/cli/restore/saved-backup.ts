/** A backup that an earlier release has taken of the shop, with the one tenant `old`. */

import assert from 'node:assert/strict'
import { LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { startShop } from './shop.js'
import { addTenant } from './tenants.js'

export const savedBackupOf = (release: string) => `test/cli/restore/backup-${release}`

export async function writeFixture(): Promise<void> {
  const shop = await startShop()
  try {
    await addTenant(shop, 'old')
    const { exit, err } = await shop.holdfast(`backup create ${savedBackupOf(LIBRARY_VERSION)}`)
    assert.equal(exit, 0, err)
  } finally {
    await shop.stop()
  }
}

import { expect, it } from 'vitest'
import * as guide from '../../../../docs/snippets/workflows/erase-user.js'
import { scenario } from '../entities/fixtures.js'
import { rowsWith } from './search.js'

it("the guide's workflow erases one user, and then expires itself", () =>
  scenario({ modules: [guide], hosts: 2 }, async ({ app, cluster: { db, clock } }) => {
    for (const [user, name] of Object.entries({ 'user-1': 'Ann Smith', 'user-2': 'Bob Jones' })) {
      await app.entity(guide.Profile, user).as(user).rename(name)
      await app.entity(guide.Team, 'red').join(user, name)
      await app.invoke(guide.welcome, name, { labels: { user } })
    }
    await app.invoke(guide.eraseUser, { user: 'user-1', team: 'red' })
    expect(await rowsWith(db, 'Ann Smith')).toEqual([])
    await clock.sleep('130s')
    expect(await rowsWith(db, 'user-1')).toEqual([])
    expect((await rowsWith(db, 'Bob Jones')).join()).toMatch(/profile.*team.*welcome/)
  }))

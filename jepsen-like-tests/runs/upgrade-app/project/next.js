// The app's first release after the upgrade, adapted to this release's API. It fixes a bug, changes some workflows, and
// hosts one more type.
import { defineApp } from 'holdfast/app'
import { membershipOf, release, settings, unhosted } from './definitions.js'

export * from './definitions.js'

release.isNext = true

export const { Archive } = unhosted
export const secondMembership = membershipOf(2, { migrations: { 1: (input) => input } })

export default defineApp(settings)

// The app's first release after the upgrade, adapted to this release's API. It fixes a bug, changes some workflows, and
// hosts more definitions.
import { defineApp } from 'holdfast/app'
import { greetingOf, membershipOf, release, settings, unhosted } from './definitions.js'

export * from './definitions.js'

release.isNext = true

export const { Archive, print, firstGreeting } = unhosted
export const secondGreeting = greetingOf(2)
export const secondMembership = membershipOf(2)

export default defineApp(settings)

// The app's first release after the upgrade, adapted to this release's API. It fixes a bug, changes some workflows, and
// hosts one more type.
import { defineApp, entity, expose } from 'holdfast/app'
import { Account, membershipOf, release, settings, ticketBehavior, ticketModel, unhosted } from './definitions.js'

export * from './definitions.js'

release.isNext = true

export const { Archive } = unhosted
export const secondMembership = membershipOf(2)
export const Ticket = entity('ticket', ticketModel, { ...ticketBehavior, createdBy: 'any' })

export default defineApp({
  ...settings,
  expose: [expose(Account, { commands: ['deposit'], views: ['balance'], authorize: () => true })],
})

// The app's first release after the upgrade, adapted to this release's API. It fixes a bug, and hosts one more type.
import { defineApp, entity, expose } from 'holdfast/app'
import { Account, bugs, settings, ticketBehavior, ticketModel, unhosted } from './definitions.js'

export * from './definitions.js'

bugs.areFixed = true

export const { Archive } = unhosted
export const Ticket = entity('ticket', ticketModel, { ...ticketBehavior, createdBy: 'any' })

export default defineApp({
  ...settings,
  expose: [expose(Account, { commands: ['deposit'], views: ['balance'], authorize: () => true })],
})

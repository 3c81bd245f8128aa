// The app as the previous release runs it. This file must keep to that release's API.
import { defineApp, entity, expose } from 'holdfast/app'
import { Account, settings, ticketBehavior, ticketModel } from './definitions.js'

export * from './definitions.js'

export const Ticket = entity('ticket', ticketModel, ticketBehavior)

export default defineApp({ ...settings, expose: [expose(Account, { commands: ['deposit'], views: ['balance'] })] })

import { subscriptionWith } from './subscriptions.js'

export const definitions = [subscriptionWith('rebate')]

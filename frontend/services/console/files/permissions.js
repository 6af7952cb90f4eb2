// What the user may do. A page has no button for an action that would be denied.
let me = { readOnly: true, denied: [] };

export function setUser(user) {
  me = user;
}

// mayChange is false after a read-only login.
export const mayChange = () => !me.readOnly;

export const mayCreateQueues = () => mayChange() && !me.denied.includes('CreateQueue');

// may reports whether the user may execute all the actions on a queue.
export const may = (queue, ...actions) => mayChange() && !actions.some((action) => queue.denied.includes(action));

export const mayRemove = (queue) => may(queue, 'ReceiveMessage', 'DeleteMessage');
export const mayRedrive = (queue) => mayRemove(queue) && may(queue, 'StartMessageMoveTask');

// Only a queue that gets dead letters can be redriven.
export const getsDeadLetters = ({ sources, flow }) => sources.length > 0
  || flow.in?.some((edge) => edge.kind === 'dead letters of topic');

'use strict';

// What stands before kvnet's paths in the address of this page: a reverse proxy may
// serve kvnet below a path of its own. The descriptions don't know of it.
const prefix = location.pathname.replace(/\/onos\/v1\/docs\/[^/]*$/, '');

// deletesLast moves the DELETEs to a group at the end, so that no example loses an object that
// it needs. An object is deleted before those that it uses. The served description keeps its tags,
// because client generators make class names of them.
function deletesLast(description) {
  const groups = description.tags.map((tag) => tag.name);
  for (const { delete: operation } of Object.values(description.paths)) {
    if (!operation) continue;
    operation['x-rank'] = -groups.indexOf(operation.tags[0]);
    operation.tags = ['delete'];
  }
  description.tags.push({ name: 'delete', description: 'Deleting objects of every kind' });
}

// prefillBodies moves each body's example into its schema, the only place where Swagger UI looks
// for it. The served schema stays a plain reference, of which client generators make a type.
function prefillBodies(description) {
  const operations = Object.values(description.paths).flatMap(Object.values);
  for (const parameter of operations.flatMap((operation) => operation.parameters ?? [])) {
    if (parameter.in !== 'body') continue;
    const title = parameter.schema.$ref?.split('/').at(-1);
    parameter.schema = { title, allOf: [parameter.schema], example: parameter['x-example'] };
    delete parameter['x-example'];
  }
}

// inOrder compares two operations of a group. integration/api/page_test.go has the same order.
function inOrder(a, b) {
  const rank = (entry) => entry.getIn(['operation', 'x-rank'], 0);
  const method = (entry) => ['get', 'post', 'put', 'delete'].indexOf(entry.get('method'));
  if (rank(a) !== rank(b)) return rank(a) - rank(b);
  if (a.get('path') !== b.get('path')) return a.get('path') < b.get('path') ? -1 : 1;
  return method(a) - method(b);
}

// forPage adapts a description to this page.
function forPage(text) {
  const description = JSON.parse(text);
  prefillBodies(description);
  if (description.basePath === '/') deletesLast(description); // kvnet's own, which ends the examples
  description.basePath = prefix + description.basePath;
  return JSON.stringify(description);
}

const ours = () => ({
  wrapComponents: {
    // The tab Model would print an example as "OrderedMap { … }" or "List [ … ]". That of a body has a tab of its own.
    Property: (Original, { React, Im }) => (props) => {
      if (Im.Map.isMap(props.propVal)) return null;
      const propVal = Im.List.isList(props.propVal) ? JSON.stringify(props.propVal) : props.propVal;
      return React.createElement(Original, { ...props, propVal });
    },
  },
  statePlugins: {
    auth: {
      wrapActions: {
        // The page would forget the password when another description is chosen.
        restoreAuthorization: () => () => {},
      },
    },
    spec: {
      wrapActions: {
        updateSpec: (update) => (text) => update(text ? forPage(text) : text),
      },
      wrapSelectors: {
        // The page shows an answer when it has ended, and the stream of events never does.
        allowTryItOutFor: () => (_, path) => !path.endsWith('/v1/events'),
      },
    },
  },
});

window.ui = SwaggerUIBundle({
  dom_id: '#page',
  urls: [
    { name: 'KubeVirt Networking API', url: 'apis/onos/kubevirtnetworking/swagger.json' },
    { name: 'KubeVirt Node API', url: 'apis/onos/kubevirtnode/swagger.json' },
    { name: 'kvnet API', url: 'apis/kvnet/v1/swagger.json' },
  ],
  validatorUrl: null,
  deepLinking: true,
  displayRequestDuration: true,
  docExpansion: 'list',
  operationsSorter: inOrder,
  defaultModelsExpandDepth: 0,
  persistAuthorization: false,
  presets: [SwaggerUIBundle.presets.apis, SwaggerUIStandalonePreset],
  plugins: [ours],
  layout: 'StandaloneLayout',
  // Only what Authorize was given is sent. A browser would add what it remembers of
  // another page, and ask with a window of its own after a 401.
  requestInterceptor: (request) => {
    if (!request.loadSpec) request.credentials = 'omit';
    return request;
  },
});

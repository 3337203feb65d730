cannot-pull: 'after {0} s (--wait): cannot pull the image {1}: {2}'
not-removed: 'has not removed it in {0} s: {1}'

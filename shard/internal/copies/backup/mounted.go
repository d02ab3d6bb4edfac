package backup

import (
	"context"
	"errors"
	"fmt"

	"pegasus/engine/objstore"
)

// ErrUnmounted means that a server does not see a folder that the meta leader has seen at the same
// provider. An empty mount point looks like a provider without files.
var ErrUnmounted = errors.New("the provider is not mounted on this server, or is configured with another location")

// OrUnmounted returns ErrUnmounted in place of an error about a missing file, if the whole folder
// is missing. The meta leader must have read or written the folder. Other errors are unchanged.
func OrUnmounted(ctx context.Context, s objstore.Store, provider, folder string, err error) error {
	if !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	switch _, listed := s.List(ctx, folder); {
	case listed == nil:
		return err
	case errors.Is(listed, objstore.ErrNotFound):
		return fmt.Errorf("provider %s has no folder %s here, but the meta server found it: %w", provider, folder, ErrUnmounted)
	default:
		return listed
	}
}
